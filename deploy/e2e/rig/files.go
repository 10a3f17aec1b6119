package rig

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"os"

	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/deploy/e2e/rig/cluster"
)

// Unpack unpacks a .tar.gz file into the new folder dir, with further flags of tar.
func Unpack(ctx context.Context, archive, dir string, flags ...string) {
	must.Do(os.MkdirAll(dir, 0o755))
	must.Get(cluster.Output(ctx, "", append([]string{"tar", "-xzf", archive, "-C", dir}, flags...)...))
}

// Fetch returns the page at a URL.
func Fetch(ctx context.Context, url string) (string, error) {
	resp, err := http.DefaultClient.Do(must.Get(http.NewRequestWithContext(ctx, http.MethodGet, url, nil)))
	if err != nil {
		return "", err
	}
	defer resp.Body.Close() //nolint:errcheck // only read
	body, err := io.ReadAll(resp.Body)
	if err == nil && resp.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: %s", resp.Status, body)
	}
	return string(body), err
}
