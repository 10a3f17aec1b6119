package bucket

import (
	"cmp"
	"net/url"
	"os"
	"path/filepath"
)

// Portable returns the address in a form that another process can use: a folder has its full path, and a bucket has
// the endpoint from the environment, and no role. It is empty if the address is not valid.
func (c Config) Portable() string {
	a, err := parseURL(c.URL)
	if err != nil {
		return ""
	}
	if a.folder != "" {
		full, _ := filepath.Abs(a.folder) // Without a working folder, the address is not known.
		return full
	}
	if c.Getenv == nil {
		c.Getenv = os.Getenv
	}
	endpoint := cmp.Or(c.Getenv("AWS_ENDPOINT_URL_S3"), c.Getenv("AWS_ENDPOINT_URL"))
	if !a.options.Has("endpoint") && serverURL.MatchString(endpoint) {
		a.options.Set("endpoint", endpoint)
	}
	a.options.Del("role")
	return a.s3URL()
}

func (a address) s3URL() string {
	return (&url.URL{Scheme: "s3", Host: a.bucket, Path: "/" + a.prefix, RawQuery: a.options.Encode()}).String()
}

// OpenOther opens an existing archive at another address, with the credentials of this configuration. Only this
// configuration can name a role.
func (c Config) OpenOther(other string) (Bucket, error) {
	own, _ := parseURL(c.URL) // An address that is not valid names no role.
	a, err := parseURL(other)
	if err != nil {
		return nil, err
	}
	if c.URL, c.Used = other, true; a.folder == "" {
		if a.options.Del("role"); own.options.Has("role") {
			a.options.Set("role", own.options.Get("role"))
		}
		c.URL = a.s3URL()
	}
	return Open(c)
}
