package console

import (
	"net/url"
	"testing"
)

// events opens a console that has started after the failover.
func (s *shop) events(t *testing.T, b *browser) {
	b.base, _ = serve(t, "--addr", s.proxy)
	b.visit("/")
	b.awaitText("#latest", "was elected")
	b.follow("#latest a")
	b.shows("#events", "broker-a", "broker-b", "election", "was elected because the master", "Voters: ", "caught up")
	b.shoot("events")

	b.fill("[name=since]", "1h")
	eval[string](b, `document.querySelector("[name=kind]").value = "start"`)
	eval[string](b, `document.querySelector("[name=broker]").value = "broker-b"`)
	b.follow("#choose button")
	if b.shows("#events", "broker-b", "became the master"); b.count("#events tbody tr") != 1 {
		t.Errorf("the start of broker-b is shown as %s", b.text("#events"))
	}
	b.visit("/events?until=1h")
	b.shows(".empty", "No event matches.")
	for _, field := range []string{"since", "kind", "broker"} {
		b.visit("/events?" + field + "=" + url.QueryEscape(htmlTag))
		if b.shows(".notice", "marked"); b.count(".marked") > 0 {
			t.Errorf("the field %s is taken for HTML", field)
		}
	}
}
