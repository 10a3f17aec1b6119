package console

import (
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"

	"github.com/tandemlog/tandem/pkg/network"
)

// policy lets a page load only what the console serves, and run no script or style that stands in the page.
const policy = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; " +
	"form-action 'self'; base-uri 'none'; frame-ancestors 'none'"

// maxHeader and maxForm bound a request, in bytes. A form can need three times the bytes of a test message's body.
const maxHeader, maxForm = 64 << 10, 4 * bodyBytes

// guard refuses requests from afar and those that another site may have caused, and sets the headers of all answers.
func guard(near *network.Neighbours, hosts []string, next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		h := w.Header()
		h.Set("Content-Security-Policy", policy)
		h.Set("X-Content-Type-Options", "nosniff")
		h.Set("Referrer-Policy", "same-origin") // with no-referrer, browsers would send forms with the Origin "null"
		h.Set("Cross-Origin-Opener-Policy", "same-origin")
		h.Set("Cross-Origin-Resource-Policy", "same-origin")
		h.Set("Cache-Control", "no-store")
		switch from := network.HostOf(r.RemoteAddr); {
		case !near.IsNear(from):
			http.Error(w, "The console serves only private addresses and its machine's subnets. To admit yours, start it "+
				"with --open-to "+from.String()+".", http.StatusForbidden)
		case !ownHost(r, hosts):
			http.Error(w, "The Host header does not name this console. If the name is right, start the console with "+
				"--host NAME.", http.StatusForbidden)
		case !ownOrigin(r):
			http.Error(w, "The Origin header is missing or names another site. Use the console's own pages; a reverse "+
				"proxy must pass the Host header on.", http.StatusForbidden)
		default:
			r.Body = http.MaxBytesReader(w, r.Body, maxForm)
			next.ServeHTTP(w, r)
		}
	})
}

// ownHost reports whether the request names loopback, the address that it came to, or one of hosts. Any other name
// may be one that its owner has pointed at this machine. The port is free, as tunnels change it.
func ownHost(r *http.Request, hosts []string) bool {
	name := hostOf(r.Host)
	if name == "localhost" || slices.ContainsFunc(hosts, func(h string) bool { return name != "" && hostOf(h) == name }) {
		return true
	}
	ip, err := netip.ParseAddr(name)
	local, ok := r.Context().Value(http.LocalAddrContextKey).(*net.TCPAddr)
	return err == nil && (ip.IsLoopback() || ok && local.AddrPort().Addr().Unmap() == ip)
}

func hostOf(hostPort string) string {
	if host, _, err := net.SplitHostPort(hostPort); err == nil {
		hostPort = host
	}
	return strings.ToLower(strings.Trim(hostPort, "[]"))
}

// ownOrigin reports whether the request comes from a page of the console. Browsers leave the header out only where
// they read.
func ownOrigin(r *http.Request) bool {
	origin := r.Header.Get("Origin")
	if origin == "" {
		return r.Method == http.MethodGet || r.Method == http.MethodHead
	}
	u, err := url.Parse(origin)
	return err == nil && (u.Scheme == "https" || u.Scheme == "http" && r.TLS == nil) && strings.EqualFold(u.Host, r.Host)
}
