package procedures

import (
	"errors"
	"fmt"
	"strings"
	"time"
)

// unitFile is what the stand-in for systemd obeys of a unit file.
type unitFile struct {
	execStart, user, stateDirectory string
	stateDirectoryMode              string
	restartsOnFailure               bool
	stopTimeout                     time.Duration
}

// parseUnitFile refuses a key that it does not know, because the key could change how the program runs.
func parseUnitFile(text string) (file unitFile, err error) {
	file = unitFile{user: "root", stateDirectoryMode: "0755", stopTimeout: 90 * time.Second} // systemd's defaults
	for line := range strings.Lines(text) {
		line = strings.TrimSpace(line)
		if line == "" || line[0] == '#' || line[0] == '[' {
			continue
		}
		switch key, value, _ := strings.Cut(line, "="); key {
		case "ExecStart":
			file.execStart = value
		case "User":
			file.user = value
		case "StateDirectory":
			file.stateDirectory = "/var/lib/" + value
		case "StateDirectoryMode":
			file.stateDirectoryMode = value
		case "Restart":
			file.restartsOnFailure = value == "on-failure" || value == "always"
		case "TimeoutStopSec":
			if file.stopTimeout, err = time.ParseDuration(value + "s"); err != nil {
				return file, fmt.Errorf("%s: %w", key, err)
			}
		case "Description", "Wants", "After", "WantedBy", "LimitNOFILE":
		case "StartLimitIntervalSec", "RestartSteps", "RestartMaxDelaySec": // The stand-in restarts only what it has killed.
		default:
			return file, fmt.Errorf("the stand-in for systemd does not know the key %s", key)
		}
	}
	if file.configFile() == "" {
		return file, errors.New("there is no unit file that starts a program with -config")
	}
	return file, nil
}

func (f unitFile) program() string { return strings.Fields(f.execStart)[0] }

func (f unitFile) configFile() string {
	_, rest, _ := strings.Cut(f.execStart, " -config ")
	name, _, _ := strings.Cut(rest, " ")
	return name
}
