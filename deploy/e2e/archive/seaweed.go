package archive

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
)

const seaweedAccounts = `{"identities": [{"name": "archiver", "actions": ["Admin", "Read", "Write", "List"],
	"credentials": [{"accessKey": %q, "secretKey": %q}]}]}`

// seaweedCommand returns a SeaweedFS whose four servers run in one process, with S3 at an address on loopback.
func (r *run) seaweedCommand(ctx context.Context, program, dir, addr string) *exec.Cmd {
	accounts := filepath.Join(dir, "accounts.json")
	must.Do(os.WriteFile(accounts, fmt.Appendf(nil, seaweedAccounts, accessKey, secret), 0o600))
	host, port, _ := strings.Cut(addr, ":")
	args := []string{
		"-logtostderr", "server", "-dir=" + filepath.Join(dir, "data"), "-ip=" + host, "-ip.bind=" + host,
		"-master.telemetry=false", "-master.peers=none", "-master.volumeSizeLimitMB=1024", "-volume.max=100",
		"-s3", "-s3.port=" + port, "-s3.port.iceberg=0", "-s3.config=" + accounts,
		"-filer.localSocket=filer.sock", "-s3.localSocket=s3.sock",
	}
	for _, name := range []string{
		"master.port", "master.port.grpc", "volume.port", "volume.port.grpc", "filer.port", "filer.port.grpc",
		"s3.port.grpc",
	} {
		args = append(args, fmt.Sprintf("-%s=%d", name, must.Get(r.ports.Take(1))))
	}
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Dir, cmd.Env = dir, []string{"HOME=" + dir}
	return cmd
}
