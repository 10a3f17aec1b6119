package clients

import (
	"context"
	"embed"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
)

//go:embed steady
var steady embed.FS

// Steady prepares two applications in dir, "java" and "python", and returns the commands that start them there. Each
// sends what comes on its input and consumes until it is killed; steady/steady.py names the further arguments.
func Steady(ctx context.Context, dir string) (map[string][]string, error) {
	java, err := Install(ctx, Java)
	if err != nil {
		return nil, err
	}
	python, err := Install(ctx, Python)
	if err != nil {
		return nil, err
	}
	sources, err := fs.Sub(steady, "steady")
	if err = errors.Join(err, os.CopyFS(dir, sources)); err != nil {
		return nil, err
	}
	javac := exec.CommandContext(ctx, "javac", "-Xlint:all,-path,-processing", "-Werror", "-cp", java.Classpath(),
		filepath.Join(dir, "Steady.java"))
	if out, err := javac.CombinedOutput(); err != nil {
		return nil, fmt.Errorf("javac: %w\n%s", err, out)
	}
	return map[string][]string{
		"python": {python.Interpreter(), "steady.py"},
		"java": {
			"java", "-Xmx256m", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Duser.home=.",
			"-Drocketmq.log.level=WARN", "-cp", ".:" + java.Classpath(), "Steady",
		},
	}, nil
}
