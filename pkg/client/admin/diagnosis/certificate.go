package diagnosis

import (
	"fmt"
	"time"

	clusterv1 "github.com/tandemlog/tandem/gen/tandem/cluster/v1"
)

// ReasonCertificateExpires is the code of a certificate that expires within 30 days, or has expired.
const ReasonCertificateExpires = "CERTIFICATE_EXPIRES"

// Certificate says when a certificate expires, and how to renew it.
func Certificate(c *clusterv1.ExpiringCertificate, now time.Time) Finding {
	if c.GetProblem() != "" {
		return Finding{
			Code:   reasonCertificateUnusable,
			Reason: fmt.Sprintf("the certificate in %s is of no use: %s", c.GetFile(), c.GetProblem()),
			Remedy: "put a valid certificate and its key into the files, and restart no process before that; " +
				"they are read again within seconds",
		}
	}
	end, verb, then := c.GetExpiresAt().AsTime(), "expires", "no restart is needed"
	if now.After(end) {
		verb = "has expired"
	}
	if c.GetNeedsRestart() {
		then = "then restart the process"
	}
	return Finding{
		Code: ReasonCertificateExpires,
		Reason: fmt.Sprintf("a certificate %s on %s UTC: %q in %s", verb,
			end.Format(time.DateTime), c.GetSubject(), c.GetFile()),
		Remedy: "new connections fail from that time on. Renew the certificate in that file, or remove it if it is " +
			"a CA that is no longer used; " + then,
	}
}

// reasonCertificateUnusable is the code of a certificate that was renewed wrongly, or has expired.
const reasonCertificateUnusable = "CERTIFICATE_UNUSABLE"
