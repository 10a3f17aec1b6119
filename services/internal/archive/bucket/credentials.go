package bucket

import (
	"cmp"
	"errors"
	"io/fs"
	"regexp"
	"strings"
	"time"

	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/tandemlog/tandem/pkg/textfile"
)

// keys are the credentials in a file or the environment. They expire, so that a changed file takes effect.
type keys struct {
	credentials.Expiry
	file   string
	getenv func(string) string
}

func (k *keys) RetrieveWithCredContext(*credentials.CredContext) (credentials.Value, error) {
	return k.Retrieve()
}

var printable = regexp.MustCompile(`^[ -~]*$`)

func (k *keys) Retrieve() (credentials.Value, error) {
	get, lacks := k.getenv, ErrNoCredentials
	if k.file != "" {
		text, err := textfile.Read(k.file, 1<<20)
		if err != nil {
			// The name is left out, as it is a secret if the operator has confused the file with its content.
			if e, ok := errors.AsType[*fs.PathError](err); ok {
				err = e.Err
			}
			return credentials.Value{}, lacks.WithMsg("the credentials file cannot be read").Wrap(err).
				WithRemedy("check its name, its permissions and its encoding")
		}
		values := parseCredentials(text, cmp.Or(k.getenv("AWS_PROFILE"), "default"))
		get = func(name string) string { return values[name] }
		lacks = lacks.WithMsg("the credentials file has no valid access key and secret").With("file", k.file)
	}
	v := credentials.Value{
		AccessKeyID:     strings.TrimSpace(get("AWS_ACCESS_KEY_ID")),
		SecretAccessKey: strings.TrimSpace(get("AWS_SECRET_ACCESS_KEY")),
		SessionToken:    strings.TrimSpace(get("AWS_SESSION_TOKEN")),
		SignerType:      credentials.SignatureV4,
	}
	if v.AccessKeyID == "" || v.SecretAccessKey == "" || !printable.MatchString(v.AccessKeyID+v.SessionToken) {
		return credentials.Value{}, lacks
	}
	k.SetExpiration(time.Now().Add(time.Minute), 0)
	return v, nil
}

var (
	section = regexp.MustCompile(`^\[\s*(?:profile\s+)?(.*?)\s*\]`)
	// The value is in double quotes, in single quotes, or ends with the line or before a comment.
	setting = regexp.MustCompile(`^(?:export\s+|set\s+)?(\w+)\s*[=:]\s*(?:"([^"]*)"|'([^']*)'|(.*?))(?:\s+[#;].*)?$`)
)

// parseCredentials returns the settings of a profile, or else those outside all profiles, by names in upper case. A
// file with a single profile needs no choice.
func parseCredentials(text, profile string) map[string]string {
	profiles, current := map[string]map[string]string{}, ""
	for line := range strings.Lines(text) {
		line = strings.TrimSpace(line)
		if m := section.FindStringSubmatch(line); m != nil {
			current = m[1]
		} else if m := setting.FindStringSubmatch(line); m != nil {
			if profiles[current] == nil {
				profiles[current] = map[string]string{}
			}
			profiles[current][strings.ToUpper(m[1])] = m[2] + m[3] + m[4]
		}
	}
	if values, ok := profiles[profile]; ok {
		return values
	}
	if len(profiles) == 1 && profile == "default" {
		for _, values := range profiles {
			return values
		}
	}
	return profiles[""]
}
