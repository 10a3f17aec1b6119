package procedures

import (
	"regexp"
	"slices"
)

const (
	brokerForm, servicesForm = "broker", "services"

	brokerFile, storageFile = "/etc/tandem/broker.yaml", "/etc/tandem/storage.yaml"
)

var brokerUnitCommand = regexp.MustCompile(`^(systemctl .*) tandem$`)

// inForm returns the blocks that apply to a form. For separate services it replaces the broker's unit and file, as the
// pages tell their reader to.
func inForm(all []instruction, form string) []instruction {
	all = slices.DeleteFunc(all, func(in instruction) bool { return in.form != "" && in.form != form })
	if form != servicesForm {
		return all
	}
	for i, in := range all {
		if in.edit == brokerFile {
			all[i].edit = storageFile
		}
		units := "tandem-storage tandem-configsync"
		if !in.masterLast && in.hosts[0] != allSlaves && in.hosts[0] != theMaster {
			units += " tandem-proxy"
		}
		for j, step := range in.steps {
			in.steps[j].text = brokerUnitCommand.ReplaceAllString(step.text, "$1 "+units)
		}
	}
	return all
}
