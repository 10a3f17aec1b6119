package cli

import (
	"strings"
	"testing"
	"time"

	"github.com/tandemlog/tandem/pkg/client/clienttest/configtest"
)

func TestIdleGroups(t *testing.T) {
	g := configtest.Start(t, 1)
	g.SetIdle("anonymous", 49*time.Hour)
	g.SetIdle("billing", time.Hour)
	for _, wrong := range []string{
		"delete billing --idle-for 2d", "delete billing --prefix b", "delete --idle-for 1m", "delete --idle-for=",
		"delete --idle-for 2d --if-etag 1", "delete",
	} {
		if r := configCtl(t, g, "y\n", strings.Fields("group "+wrong)...); r.code != exitUsage {
			t.Errorf("%s: %+v", wrong, r)
		}
	}
	r := configCtl(t, g, "", "group", "delete", "--idle-for", "2d")
	if r.code != exitFailed || !strings.Contains(r.err, "Delete 1 idle consumer group? [y/N]") {
		t.Errorf("without an answer: %+v", r)
	}
	r = configCtl(t, g, "", "group", "list", "--idle-for", "2d")
	if r.code != exitOK || !strings.Contains(r.out, "anonymous") || strings.Contains(r.out, "billing") {
		t.Errorf("the list: %+v", r)
	}
	configCtl(t, g, "", "group", "delete", "--idle-for", "2d", "-y").
		want(t, exitOK, "deleted 1 idle consumer group\n", "")
	configCtl(t, g, "", "group", "list", "--idle-for", "1h").want(t, exitOK, "GROUP    IDLE FOR\nbilling  1h0m\n", "")
}
