package archive

import (
	"context"
	"flag"
	"net/http/httptest"
	"testing"

	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/deploy/e2e/rig"
	"github.com/tandemlog/tandem/deploy/e2e/rig/cluster"
	"github.com/tandemlog/tandem/pkg/spawn"
)

var (
	s3Program      = flag.String("server", "minio", "the program of the S3 server: minio, or SeaweedFS's weed")
	failingPercent = flag.Float64("failing", 0, "percentage of Tandem's requests to the server that fail")
)

func TestMain(m *testing.M) { rig.Main(m) }

func TestRefused(t *testing.T) { playScene(t, "refused", (*run).playRefused) }
func TestLoss(t *testing.T)    { playScene(t, "loss", (*run).playLoss) }
func TestHistory(t *testing.T) { playScene(t, "history", (*run).playHistory) }
func TestCost(t *testing.T)    { playScene(t, "cost", (*run).playCost) }
func TestYear(t *testing.T)    { playScene(t, "year", (*run).playYear) }

// playScene plays a scene beside a new S3 server, and then searches its logs for secrets.
func playScene(t *testing.T, folder string, play func(*run, context.Context, *cluster.Launcher)) {
	rig.PlayForms(t, func(ctx context.Context, scene *rig.Run) {
		must.Hold(0 <= *failingPercent && *failingPercent <= 100, "-failing must be within 0 and 100")
		rig.Need(*s3Program, "java", "javac", "mvn")
		r := &run{Run: scene, short: testing.Short(), ports: spawn.NewPorts()}
		r.Cleanup(r.ports.Release)
		r.s3 = r.startServer(ctx, *s3Program)
		if *failingPercent > 0 {
			s := &saboteur{next: proxyTo(r.s3.addr), percent: *failingPercent}
			front := httptest.NewServer(s)
			defer front.Close()
			defer func() { r.Note("requests that were made to fail", "%d of %d", s.failed.Load(), s.requests.Load()) }()
			r.s3.addr = front.Listener.Addr().String()
		}
		r.Stage(folder, func(l *cluster.Launcher) { play(r, ctx, l) })
		r.None("logs and outputs with a secret", r.filesWithSecrets())
	})
}
