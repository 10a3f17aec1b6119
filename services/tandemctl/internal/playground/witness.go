package playground

import (
	"os"
	"path/filepath"
)

// witnessName names the witness and its folder.
const witnessName = "witness"

// WitnessIn reports whether the playground in dir has a witness.
func WitnessIn(dir string) bool {
	_, err := os.Stat(filepath.Join(dir, witnessName))
	return dir != "" && err == nil
}

// layOutWitness adds a witness, which runs the program of the nodes.
func (p *Playground) layOutWitness() {
	first := p.Nodes[0]
	p.Witnesses = []*Process{
		{Name: witnessName, Bin: first.Bin, node: witnessName, service: first.service, config: p.witnessConfig},
	}
}

// witnessAddress is empty without a witness.
func (p *Playground) witnessAddress() string {
	if len(p.Witnesses) == 0 {
		return ""
	}
	return p.Witnesses[0].Listen
}

// witnessFile is the configuration of a witness. A broker has the keys of its role in the section storage.
type witnessFile struct {
	BrokerClusterName string `yaml:"brokerClusterName"`
	StorePathRootDir  string `yaml:"storePathRootDir"`

	Role      witnessRole      `yaml:",inline"`
	Storage   *witnessRole     `yaml:"storage,omitempty"`
	Telemetry telemetrySection `yaml:"telemetry"`
	Rights    *rightsSection   `yaml:"rights,omitempty"`
}

type witnessRole struct {
	BrokerRole string `yaml:"brokerRole,omitempty"`
	Listen     string `yaml:"listen,omitempty"`
}

func (p *Playground) witnessConfig(n *Process) any {
	c := witnessFile{
		BrokerClusterName: "playground", StorePathRootDir: n.Dir,
		Telemetry: p.telemetrySection(n), Rights: p.rightsSection(),
	}
	if c.Rights != nil {
		c.Rights.Source = Addresses(p.ConfigSyncs)
	}
	if role := (witnessRole{BrokerRole: "WITNESS", Listen: n.Listen}); p.Broker {
		c.Storage = &role
	} else {
		c.Role = role
	}
	return c
}

// takeWitnessAddresses gives a witness the addresses that it had as a broker, if that was its last form.
func (n *Process) takeWitnessAddresses() error {
	var last witnessFile
	err := readLast(filepath.Join(filepath.Dir(n.Config), brokerFileName), &last)
	if last.Storage != nil {
		n.Listen, n.DebugListen = last.Storage.Listen, last.Telemetry.DebugListen
	}
	return err
}
