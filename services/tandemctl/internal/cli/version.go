package cli

import "github.com/spf13/cobra"

func (a *app) versionCommand() *cobra.Command {
	return &cobra.Command{
		Use:     "version",
		Short:   "Show the version of this tandemctl",
		Long:    "Show the version of this tandemctl. `tandemctl status` shows the versions of the nodes.",
		Example: "  tandemctl version",
		Args:    noArgs, Annotations: callsNoCluster,
		RunE: func(cmd *cobra.Command, _ []string) error {
			version := cmd.Root().Version
			return a.result(map[string]string{"version": version}, "tandemctl %s", version)
		},
	}
}
