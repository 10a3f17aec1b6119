package cli

import (
	"encoding/json"
	"encoding/pem"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/tandemlog/tandem/pkg/rights"
	"github.com/tandemlog/tandem/pkg/testkit"
)

func TestKeygenKeepsAKey(t *testing.T) {
	file := filepath.Join(t.TempDir(), "key")
	keygen := func(code int, want string, args ...string) string {
		t.Helper()
		out := newSyncBuffer()
		a := &app{out: out, errOut: out, env: func(string) string { return "" }}
		if got := a.run(t.Context(), append([]string{"rights", "keygen"}, args...)); got != code ||
			!strings.Contains(out.String(), want) {
			t.Errorf("%v exits with %d, and prints %s", args, got, out.String())
		}
		key, _ := os.ReadFile(file)
		return string(key)
	}
	first := keygen(exitOK, "Wrote", file, "--if-missing", "--group-readable")
	if info, err := os.Stat(file); err != nil || info.Mode().Perm() != 0o640 {
		t.Errorf("the key file: %v, %v", info, err)
	}
	if again := keygen(exitOK, "Kept", file, "--if-missing"); again != first {
		t.Error("the key has changed")
	}
	testkit.Must(t, os.Truncate(file, 0))
	keygen(exitUsage, "is no key file", file, "--if-missing")
	keygen(exitUsage, "need a FILE", "--if-missing")
	keygen(exitUsage, "either a FILE", file, "--kubernetes-secret", "mq")
}

func TestKeygenCreatesASecret(t *testing.T) {
	answers := make(chan int, 1)
	api := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var secret map[string]map[string]string
		err := json.NewDecoder(r.Body).Decode(&secret)
		if err == nil {
			_, err = rights.ParseKeys([]byte(secret["stringData"]["cluster.key"]))
		}
		got := r.Method + " " + r.URL.Path + " " + r.Header.Get("Authorization") + " " + secret["metadata"]["name"]
		if err != nil || got != "POST /api/v1/namespaces/shop/secrets Bearer t mq" {
			t.Errorf("%s: %v", got, err)
		}
		w.WriteHeader(<-answers)
		_, _ = w.Write([]byte(`{"message": "no role"}`))
	}))
	defer api.Close()
	host, port, _ := net.SplitHostPort(api.Listener.Addr().String())
	env := map[string]string{"KUBERNETES_SERVICE_HOST": host, "KUBERNETES_SERVICE_PORT": port}
	out, account := newSyncBuffer(), t.TempDir()
	a := &app{out: out, env: func(name string) string { return env[name] }}
	create := func() error { return a.createKeySecret(t.Context(), account, "mq") }
	if err := create(); err == nil || !strings.Contains(err.Error(), "only in a pod") {
		t.Errorf("outside a pod: %v", err)
	}
	ca := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: api.Certificate().Raw})
	for name, text := range map[string]string{"token": "t", "namespace": "shop", "ca.crt": string(ca)} {
		testkit.Must(t, os.WriteFile(filepath.Join(account, name), []byte(text), 0o600))
	}
	for status, want := range map[int]string{http.StatusCreated: "Created", http.StatusConflict: "Kept"} {
		answers <- status
		if err := create(); err != nil || !strings.Contains(out.String(), want) {
			t.Errorf("%d: %v, %s", status, err, out.String())
		}
	}
	answers <- http.StatusForbidden
	if err := create(); err == nil || !strings.Contains(err.Error(), "Forbidden: no role") {
		t.Errorf("without the permission: %v", err)
	}
}
