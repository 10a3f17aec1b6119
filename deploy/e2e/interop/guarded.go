package interop

import (
	"context"
	"fmt"
	"path/filepath"

	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/deploy/e2e/rig/cluster"
)

// guarded follows a master that demands TLS and a user: Tandem names what is missing, one after the other, and with both it has the tables.
func guarded(ctx context.Context, s *stage, version string) string {
	store := s.unpack(ctx, "waiting")
	const local = "org.apache.rocketmq.auth.authentication.provider."
	certificate := filepath.Join(s.dir, "master.pem")
	must.Do(cluster.MakeCertificate(certificate))
	master := s.broker(ctx, s.q, "master", store, "brokerId=0", "brokerRole=ASYNC_MASTER",
		"brokerClusterName=TestCluster", // as in its files
		"-Dtls.server.mode=enforcing", "-Dtls.test.mode.enable=false",
		"-Dtls.server.certPath="+certificate, "-Dtls.server.keyPath="+certificate,
		"authenticationEnabled=true", "authenticationProvider="+local+"DefaultAuthenticationProvider",
		"authenticationMetadataProvider="+local+"LocalAuthenticationMetadataProvider",
		`initAuthenticationUser={"username":"tandem","password":"12345678"}`,
		`innerClientAuthenticationCredentials={"accessKey":"tandem","secretKey":"12345678"}`)
	n := s.tandem(ctx, filepath.Join(s.dir, "tandem"),
		withFileSizes(legacyMaster(master.haAddr, "brokerClusterName=tandem")...)...)
	user := filepath.Join(s.dir, "tools.yml")
	must.Do(write(user, []byte("accessKey: tandem\nsecretKey: 12345678\n")))
	for _, try := range []struct{ access, remedy string }{
		{"master.tls=false", "master.tls"},
		{"master.tls=true", "master.tlsCaFile"},
		{"master.tlsCaFile=" + certificate, "master.credentialsFile"},
		{"master.credentialsFile=" + user, ""},
	} { // a setting stays for the tries after it
		c := s.configsync(n, legacyMaster(master.addr, "brokerClusterName=tandem", "syncInterval=2s", try.access)...)
		if try.remedy == "" {
			all := sameTables(ctx, "Tandem's tables being the master's", store, n.at.Dir, nil)
			return fmt.Sprintf("a RocketMQ %s master that demands TLS and a user is followed: %s; without them the remedies are named",
				version, all.count())
		}
		must.Do(c.Printed(ctx, try.remedy))
		s.say("with %s Tandem names %s", try.access, try.remedy)
		stop(ctx, c)
	}
	return ""
}
