package app

import (
	"os"
	"regexp"
	"testing"

	"github.com/tandemlog/tandem/deploy/e2e/rig/cluster"
	"github.com/tandemlog/tandem/pkg/grpcx/authz"
	"github.com/tandemlog/tandem/pkg/rights"
)

func TestTheNodesAuditLinesNameTheProxysCaller(t *testing.T) {
	t.Parallel()
	for _, mode := range []string{authz.Off, authz.Protected, authz.Audit, authz.Enforce} {
		t.Run(mode, func(t *testing.T) {
			t.Parallel()
			r := newLoneRig(t, mode)
			user, admin, userName, adminName := r, r.by(login{token: r.broker.Keys().RootToken()}), `""`, rights.RootName
			if r.cfg.Rights.On() {
				user = r.may("Super")
				admin, userName, adminName = user, user.account.key, user.account.key
			}
			c := user.classic()
			classic, anyPort := regexp.QuoteMeta(c.nc.LocalAddr().String()), `127\.0\.0\.1:\d+`
			expect := func(account, address, method, resource string) {
				t.Helper()
				line := regexp.MustCompile("account=" + account + " address=" + address + ` via=\S+ method=\S+/` + method +
					` resource="?` + resource)
				var log []byte
				if err := r.broker.Await(r.ctx(), "the line", func() bool {
					log, _ = os.ReadFile(r.broker.Nodes[0].Process(cluster.ConfigSync).Log)
					return regexp.MustCompile(method + ` resource="?` + resource).Match(log)
				}); err != nil || !line.Match(log) {
					t.Errorf("%v; no line matches %s:\n%s", err, line, log)
				}
			}

			admin.adminSays("CreateTopic", `topic{name:"by-api"}`)
			expect(adminName, anyPort, "CreateTopic", "Topic:by-api")
			c.call(0, 215, fields{"topic": "by-api"}, "")
			expect(userName, classic, "DeleteTopic", "Topic:by-api")

			c.call(0, 310, with(c.sendFields(), "b", "by-classic-send"), "x")
			expect(userName, classic, "CreateTopic", "Topic:by-classic-send")
			c.join("TAG", "*")
			expect(userName, classic, "CreateSubscriptionGroup", "Group:"+r.name.GetName())
			expect(userName, classic, "CreateTopic", "Topic:%RETRY%"+r.name.GetName())

			other := user.on("by-grpc")
			other.send(other.message("x", nil))
			expect(userName, anyPort, "CreateTopic", "Topic:by-grpc")
			other.take(1, &request{})
			expect(userName, anyPort, "CreateSubscriptionGroup", "Group:by-grpc")
		})
	}
}
