package bucket

import (
	"cmp"
	"context"
	"net/url"
	"os"
	"regexp"
	"strings"
	"time"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/network"
	"github.com/tandemlog/tandem/pkg/vfs"
)

// All is the length with which [Bucket.Get] reads an entire object.
const All = -1

// Bucket holds objects by keys, whose parts are separated by slashes. All methods may be called concurrently. A put or
// a deletion that fails may still take effect, also later.
type Bucket interface {
	// Put stores an object completely or not at all. A call that has failed may go on reading the data.
	Put(ctx context.Context, key string, data []byte) error
	// Get returns length bytes from an offset on, or fewer if the object ends before. With [All], the offset is 0.
	// It returns [ErrNoObject] only if the bucket is there and lacks the object, and [ErrCold] for a cold object.
	Get(ctx context.Context, key string, offset, length int64) ([]byte, error)
	// List calls each for the keys that have the prefix and sort after the given key, in order, until it returns false.
	// The prefix should have no folders below it, as servers differ in their order.
	List(ctx context.Context, prefix, after string, each func(key string, size int64) bool) error
	// Folders returns the sorted names of the folders right below a parent, which is empty or ends with a slash. A
	// folder may have no objects.
	Folders(ctx context.Context, parent string) ([]string, error)
	// Delete removes an object, which need not exist. It returns [ErrLocked] if the bucket keeps the object.
	Delete(ctx context.Context, key string) error
	// Close releases idle connections.
	Close()
}

// The errors of a bucket. A call whose context has ended returns the error of that context.
var (
	ErrBadURL = errdefs.New(errdefs.InvalidArgument, "ARCHIVE_BAD_URL", "this is no address of an archive").
			WithRemedy("name a folder, or s3://BUCKET/PREFIX with the options endpoint, region, pathStyle, role, sse, kmsKey")
	ErrNoCredentials = errdefs.New(errdefs.FailedPrecondition, "ARCHIVE_NO_CREDENTIALS",
		"there are no credentials for the bucket").
		WithRemedy("set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY in the credentials file or the environment")
	ErrDenied = errdefs.New(errdefs.PermissionDenied, "ARCHIVE_DENIED", "the bucket refuses the credentials").
			WithRemedy("check the access key and its secret, and that they may list, read, write and delete objects")
	ErrNoBucket = errdefs.New(errdefs.FailedPrecondition, "ARCHIVE_NO_BUCKET", "the bucket does not exist").
			WithRemedy("create it, or correct the address of the archive")
	ErrNoObject = errdefs.New(errdefs.NotFound, "ARCHIVE_NO_OBJECT", "the archive has no such object").
			WithRemedy("put the object back")
	ErrCold = errdefs.New(errdefs.FailedPrecondition, "ARCHIVE_COLD",
		"an object is in a storage class that cannot be read, so its readers, restores and expiry have to wait").
		WithRemedy("restore the object at the provider, and let lifecycle rules use only classes with instant access")
	ErrLocked = errdefs.New(errdefs.FailedPrecondition, "ARCHIVE_LOCKED",
		"the bucket refuses to delete or replace an object, so expired objects take up space").
		WithRemedy("if a lock is intended, wait for its end; otherwise allow the access key to delete objects")
	ErrFull = errdefs.New(errdefs.ResourceExhausted, "ARCHIVE_FULL", "the archive has no space left").
		WithRemedy("raise its quota, enlarge its disk, or keep messages for a shorter time")
	ErrThrottled = errdefs.New(errdefs.Unavailable, "ARCHIVE_THROTTLED", "the bucket limits the rate of requests").
			WithRetry(time.Second).WithRemedy("raise its limit, or reduce the other load on it")
	ErrTimeout = errdefs.New(errdefs.Unavailable, "ARCHIVE_TIMEOUT", "the archive does not answer in time").
			WithRetry(time.Second).WithRemedy("check its server or disk, and the network to it")
	ErrUnavailable = errdefs.New(errdefs.Unavailable, "ARCHIVE_UNAVAILABLE", "a request to the archive has failed").
			WithRetry(time.Second).WithRemedy("check its address, its server or disk, and the network to it")
)

// Config says which bucket to open, and how. Only the URL is required.
type Config struct {
	// URL is the address, and CredentialsFile the file with the credentials. The package comment describes both.
	URL, CredentialsFile string
	// FS has the folder, and Network reaches the server. Without them, the machine's are used.
	FS      vfs.FS
	Network *network.Network
	// Getenv reads the environment. The default is os.Getenv.
	Getenv func(string) string
	// Timeout limits a request, which gets another second for each 256 KiB. The default is 30 seconds.
	Timeout time.Duration
	// Used says that objects have been written to this address before. An empty folder is then not mounted.
	Used bool
}

// Open checks the address and reads the credentials. It makes no request, so a bucket that is down can be opened.
func Open(c Config) (Bucket, error) {
	a, err := parseURL(c.URL)
	if err != nil {
		return nil, err
	}
	c.Timeout = cmp.Or(c.Timeout, 30*time.Second)
	if c.Getenv == nil {
		c.Getenv = os.Getenv
	}
	if c.FS == nil {
		c.FS = vfs.OS()
	}
	if a.folder != "" {
		return newFolder(a.folder, c), nil
	}
	return openS3(a, c)
}

// CheckURL returns [ErrBadURL] unless [Open] accepts the address. One that it accepts may be shown; the error does not
// repeat the address.
func CheckURL(address string) error {
	_, err := parseURL(address)
	return err
}

// address is a folder, or else a bucket with its options.
type address struct {
	folder, bucket, prefix string
	options                url.Values
}

var (
	hasPassword = regexp.MustCompile(`:.*(@|%40)`)
	hasScheme   = regexp.MustCompile(`(?i)^(s3|https?):|://`)
	bucketName  = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._-]{1,61}[A-Za-z0-9]$`)
	serverURL   = regexp.MustCompile(`^(https?://)?([\w.-]+|\[[0-9A-Fa-f:.]+\])(:\d{1,5})?/?$`)
	optionForms = map[string]*regexp.Regexp{
		"endpoint":  serverURL,
		"region":    regexp.MustCompile(`^[\w-]+$`),
		"pathStyle": regexp.MustCompile(`^(true|false)$`),
		"sse":       regexp.MustCompile(`^(AES256|aws:kms)$`),
		"kmsKey":    regexp.MustCompile(`^[\w:/.-]+$`),
		"role":      regexp.MustCompile(`^(true|false|https?://[^?#\s]+)$`),
	}
)

func parseURL(text string) (address, error) {
	if hasPassword.MatchString(strings.TrimPrefix(text, "file:///")) {
		return address{}, ErrBadURL.WithMsg("the address of the archive has a user or a password").
			WithRemedy("put the credentials into a file or the environment")
	}
	if text != "" && !hasScheme.MatchString(text) {
		return address{folder: text}, nil
	}
	u, err := url.Parse(text)
	switch {
	case err != nil || u.Fragment != "":
		return address{}, ErrBadURL
	case u.Scheme == "file" && u.Host == "" && u.Path != "" && u.RawQuery == "":
		return address{folder: u.Path}, nil
	case u.Scheme != "s3" || !bucketName.MatchString(u.Host):
		return address{}, ErrBadURL
	}
	a := address{bucket: u.Host}
	for part := range strings.SplitSeq(u.Path, "/") {
		if part == "." || part == ".." {
			return address{}, ErrBadURL
		} else if part != "" {
			a.prefix += part + "/"
		}
	}
	if a.options, err = url.ParseQuery(u.RawQuery); err != nil {
		return address{}, ErrBadURL
	}
	for name, values := range a.options {
		if form := optionForms[name]; form == nil {
			return address{}, ErrBadURL.WithMsg("the address of the archive has an unknown option")
		} else if len(values) != 1 || !form.MatchString(values[0]) {
			return address{}, ErrBadURL.WithMsg("the option %s of the archive's address has no valid value", name)
		}
	}
	if a.options.Has("kmsKey") && a.options.Get("sse") != "aws:kms" {
		return address{}, ErrBadURL.WithMsg("the option kmsKey of the archive's address needs sse=aws:kms")
	}
	return a, nil
}

// limit ends the context of a request with [ErrTimeout] when its time is up.
type limit struct {
	timer  *time.Timer
	base   time.Duration
	cancel context.CancelCauseFunc
}

func newLimit(ctx context.Context, base time.Duration) (context.Context, limit) {
	ctx, cancel := context.WithCancelCause(ctx)
	return ctx, limit{time.AfterFunc(base, func() { cancel(ErrTimeout) }), base, cancel}
}

// renew begins the time again, for the transfer of so many bytes.
func (l limit) renew(size int64) { l.timer.Reset(l.base + time.Duration(size>>18)*time.Second) }

func (l limit) end() {
	l.timer.Stop()
	l.cancel(nil)
}

// maxObject bounds what a read allocates.
const maxObject = 1 << 30

var errTooLarge = ErrUnavailable.WithMsg("the object is larger than any that an archive has").
	WithRemedy("put the original object back")
