package clients

import (
	"context"
	"embed"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"

	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/deploy/e2e/rig/rocketmq"
)

//go:embed loads
var loads embed.FS

// Loads prepares in dir the program that makes the loads of measurements with the client Java or Classic, and returns
// its command. loads/Loads.java names what it can be asked. With the client Admin, it is the program
// loads/features/FeatureLoads.java, which has the other two clients as well.
func Loads(ctx context.Context, dir, name string) *exec.Cmd {
	must.Do(os.CopyFS(dir, must.Get(fs.Sub(loads, "loads"))))
	classpath := Install(ctx, name).Classpath()
	class, sources := "GrpcLoads", "."
	switch {
	case name == Admin:
		class, sources, classpath = "FeatureLoads", "features", Install(ctx, Java).Classpath()+":"+classpath
	case IsClassic(name):
		class = "ClassicLoads"
	}
	(&Client{Name: name, Dir: dir}).step(ctx, "javac", "-Xlint:all,-path,-processing", "-Werror", "-cp", classpath,
		"-sourcepath", sources, "-d", ".", filepath.Join(sources, class+".java"))
	return exec.CommandContext(ctx, "java", slices.Concat(rocketmq.Common, []string{
		"-Xms1g", "-Xmx1g", "-Duser.home=" + dir, "-Drocketmq.log.level=WARN", "-cp", dir + ":" + classpath, class,
	})...)
}
