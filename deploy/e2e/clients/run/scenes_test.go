package run

import (
	"context"
	"flag"
	"slices"
	"strings"
	"testing"

	"github.com/tandemlog/tandem/deploy/e2e/clients"
	"github.com/tandemlog/tandem/deploy/e2e/rig"
)

var (
	chosenClients   = flag.String("clients", "", "clients or languages, separated by commas; empty: all")
	chosenScenarios = flag.String("only", "", "scenarios, separated by commas; empty: all")
	withRights      = flag.Bool("rights", false, "enforce rights, and give each client the least grants")
)

var allClients = []string{
	clients.JavaNew, clients.Java, clients.JavaOld, clients.Python, clients.Node, clients.Rust, clients.Go,
	clients.SpringBootV5,
	clients.Classic, clients.ClassicOld, clients.ClassicVIP, clients.ClassicGo, clients.ClassicGoNext,
	clients.ClassicCpp, clients.SpringBoot, clients.SpringStream, clients.Admin,
}

func TestMain(m *testing.M) { rig.Main(m) }

func TestProtos(t *testing.T) {
	rig.Play(t, func(ctx context.Context, r *rig.Run) {
		if !slices.Contains(choice(*chosenClients).of(allClients), clients.Python) {
			t.Skip("-clients leaves out Python")
		}
		compareProtos(ctx, install(clients.Python), &r.Report)
	})
}

// TestLayout has one scene for each layout, because all clients play their scenarios on one cluster.
func TestLayout(t *testing.T) {
	for _, layout := range append([]string{one, two, brokers, restarts, failover}, relayLayouts...) {
		t.Run(layout, func(t *testing.T) {
			program, _, relayed := strings.Cut(layout, "-")
			if relayed {
				t.Parallel() // Its clients mostly wait.
			}
			rig.PlayForms(t, func(ctx context.Context, scene *rig.Run) {
				if relayed {
					rig.Need(relayPrograms[program].path)
				}
				r := &run{Run: scene, rights: *withRights}
				r.scenarios = slices.DeleteFunc(slices.Clone(choice(*chosenScenarios).of(scenarios)),
					func(n string) bool { return !r.rights && slices.Contains(rightsOnly, n) })
				applicable := 0
				for _, name := range choice(*chosenClients).of(allClients) {
					c := install(name)
					r.clients = append(r.clients, c)
					applicable += len(r.scenariosOf(c, layout))
				}
				r.Say("%d of the chosen scenarios apply to this layout", applicable)
				if applicable > 0 {
					r.play(ctx, layout)
				}
			})
		})
	}
}

func install(name string) *clients.Client {
	return rig.Shared(name, func(ctx context.Context, _ *rig.Run) *clients.Client { return clients.Install(ctx, name) })
}
