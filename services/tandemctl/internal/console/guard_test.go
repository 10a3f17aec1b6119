package console

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/tandemlog/tandem/pkg/network"
)

func TestOnlyNearAddressesVisit(t *testing.T) {
	h := newServer(Options{Neighbours: &network.Neighbours{}}, newView).handler()
	for from, want := range map[string]string{
		"127.0.0.1:4000": "color-scheme", "10.1.2.3:4000": "color-scheme", "203.0.113.9:4000": "--open-to 203.0.113.9",
	} {
		r, w := httptest.NewRequest(http.MethodGet, "http://localhost/static/console.css", nil), httptest.NewRecorder()
		r.RemoteAddr = from
		if h.ServeHTTP(w, r); !strings.Contains(w.Body.String(), want) {
			t.Errorf("from %s: %d %.200s", from, w.Code, w.Body)
		}
	}
}
