package procedures

import (
	"context"

	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
)

// This file has the events and checks of a second broker group. It has a node on the spare machine, and a standby.

const (
	secondStandbyHost = "dr-1"
	refund            = "invoice-of-the-second-group"
)

// addSecondGroup installs the group with the archive and the accounts of the first one, and sends it a message.
func addSecondGroup(ctx context.Context, s *site) {
	const accountsHome = `rights: {home: ["mq-0:10921", "mq-1:10921", "mq-2:10921"]}`
	for _, pair := range [][2]string{{secondStandbyHost, standbyHost}, {spareHost, "mq-0"}} {
		h, model := s.host(pair[0]), s.host(pair[1])
		h.shell(ctx, `useradd --system tandem; ln -sf ~/bin/* /usr/local/bin/
			install -m 644 deploy/config/*.service /etc/systemd/system/
			cp -a `+model.file("/etc/tandem")+` /etc/
			sed -i '/- mq-[12]/d; s/mq-0/mq-3/; s/dr-0/dr-1/; s/broker-a/broker-b/' /etc/tandem/*.yaml
			sed -i '/failover: true/d; s/ SYNC_MASTER/ ASYNC_MASTER/' /etc/tandem/*.yaml`, 0)
		file, units := brokerFile, brokers().units
		if s.form == servicesForm {
			file, units = "/etc/tandem/configsync.yaml", services().units
		}
		h.edit(file, accountsHome)
		h.systemctl(ctx, append([]string{"enable", "--now"}, units...))
	}
	s.succeed(ctx, "status --addr mq-3:10911")
	s.succeed(ctx, "topic create refunds --queues 1 --addr mq-3:8081")
	must.Get(s.tandemctl(ctx, "put --topic refunds --addr mq-3:8081 "+refund))
}

// servesBothGroups moves both masters to the second site, and loses the first site. An account that is made afterwards
// must then read from both groups through the proxy of each standby.
func servesBothGroups(ctx context.Context, s *site) {
	standbys := []string{standbyHost, secondStandbyHost}
	for _, address := range withPort(standbys, "10911") {
		s.succeed(ctx, "standby switch "+address+" --yes --addr "+address)
	}
	for _, name := range append(mainSite(), spareHost) {
		s.host(name).crash()
	}
	terminal := s.host(workstation)
	terminal.shell(ctx, "echo "+accountSecret+` >secret; export TANDEMCTL_ADDR=dr-0:8081
		tandemctl backup --broker broker-b - | tandemctl restore --dry-run -
		tandemctl account create bob --super --secret-file secret; export TANDEMCTL_ACCOUNT=bob`, 0)
	for _, proxy := range withPort(standbys, "8081") {
		s.eventually(ctx, "both groups at "+proxy, func(ctx context.Context) {
			demandInvoices(terminal.shell(ctx, "tandemctl "+readInvoices+" --addr "+proxy, 0), s.invoices)
			demandInvoices(terminal.shell(ctx, "tandemctl get --topic refunds --raw --addr "+proxy, 0), []string{refund})
		})
	}
}
