package archive

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
)

// saboteur is a proxy that lets a share of all requests fail, in the ways in which those to a cloud's bucket do.
type saboteur struct {
	next             http.Handler
	percent          float64
	requests, failed atomic.Int64
}

func (s *saboteur) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	// Chance alone could spare a short run, so a request also fails if the share is behind by a whole failure.
	due := int64(float64(s.requests.Add(1))*s.percent/100) > s.failed.Load()
	if !due && rand.Float64()*100 >= s.percent {
		s.next.ServeHTTP(w, r)
		return
	}
	refuse := func(status int, code string) {
		w.WriteHeader(status)
		_, _ = fmt.Fprintf(w, "<Error><Code>%s</Code></Error>", code) // the caller may be gone
	}
	switch s.failed.Add(1) % 3 {
	case 0:
		refuse(http.StatusInternalServerError, "InternalError")
	case 1:
		refuse(http.StatusServiceUnavailable, "SlowDown")
	default: // The request takes effect, and its connection breaks.
		s.next.ServeHTTP(&httptest.ResponseRecorder{}, r)
		panic(http.ErrAbortHandler)
	}
}
