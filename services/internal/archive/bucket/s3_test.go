package bucket_test

import (
	"context"
	"crypto/md5"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"
	"golang.org/x/text/encoding/unicode"

	"github.com/tandemlog/tandem/pkg/network"
	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/pkg/textfile"
	"github.com/tandemlog/tandem/services/internal/archive/bucket"
	"github.com/tandemlog/tandem/services/internal/archive/bucket/buckettest"
)

const accessKey, secretKey = "AKIAKEY", "se/cr+et="

// server speaks enough of S3 for a bucket "b.1". It is also its clients' network, and lets them reach only itself.
type server struct {
	*httptest.Server
	t       *testing.T
	objects *buckettest.Bucket
	// instead, if it is set, answers all requests.
	instead atomic.Pointer[http.HandlerFunc]
}

func newServer(t *testing.T) *server {
	s := &server{t: t, objects: buckettest.New()}
	s.Server = httptest.NewServer(s)
	t.Cleanup(s.Close)
	return s
}

func (s *server) Listen(string) (net.Listener, error) { return nil, errors.ErrUnsupported }

func (s *server) Dial(ctx context.Context, kind, addr string) (net.Conn, error) {
	if addr != s.Listener.Addr().String() {
		s.t.Errorf("the client dials %s", addr)
		return nil, errors.ErrUnsupported
	}
	return new(net.Dialer).DialContext(ctx, kind, addr)
}

func (s *server) config(options string) bucket.Config {
	env := map[string]string{"AWS_ACCESS_KEY_ID": accessKey, "AWS_SECRET_ACCESS_KEY": secretKey + "\r"}
	return bucket.Config{
		URL: "s3://b.1/pre/fix?region=r&endpoint=" + s.URL + options, Network: network.New(s),
		Getenv: func(name string) string { return env[name] },
	}
}

func (s *server) answer(f http.HandlerFunc) { s.instead.Store(&f) }

// refuse quotes the credentials, as some servers do.
func refuse(w http.ResponseWriter, status int, code string) {
	w.WriteHeader(status)
	fmt.Fprintf(w, "<Error><Code>%s</Code><Message>%s %s</Message></Error>", code, accessKey, secretKey)
}

func (s *server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if f := s.instead.Load(); f != nil {
		(*f)(w, r)
	} else {
		s.serve(w, r)
	}
}

func (s *server) serve(w http.ResponseWriter, r *http.Request) {
	switch key := strings.TrimPrefix(r.URL.Path, "/b.1/"); {
	case strings.HasPrefix(key, "/latest/"):
		serveRole(w, r)
	case !strings.Contains(r.Header.Get("Authorization"), "Credential="+accessKey+"/"):
		refuse(w, http.StatusForbidden, "InvalidAccessKeyId")
	case key == "":
		s.list(w, r)
	case !strings.HasPrefix(key, "pre/fix/"):
		s.t.Errorf("a request for %s", r.URL)
	case r.Method == http.MethodPut:
		data, _ := io.ReadAll(r.Body)
		sum := md5.Sum(data)
		if r.Header.Get("Content-Md5") != base64.StdEncoding.EncodeToString(sum[:]) || len(r.TransferEncoding) > 0 {
			s.t.Errorf("a put in chunks, or without its MD5: %q", data)
		}
		s.objects.Put(r.Context(), key, data)
	case r.Method == http.MethodDelete:
		s.objects.Delete(r.Context(), key)
		w.WriteHeader(http.StatusNoContent)
	default:
		if data, ok := s.objects.Objects()[key]; ok {
			http.ServeContent(w, r, "", time.Unix(1e9, 0), strings.NewReader(string(data)))
		} else {
			refuse(w, http.StatusNotFound, "NoSuchKey")
		}
	}
}

// list answers with pages of two keys, or with all folders in reverse order.
func (s *server) list(w http.ResponseWriter, r *http.Request) {
	q, n := r.URL.Query(), 0
	io.WriteString(w, "<ListBucketResult><EncodingType>url</EncodingType>")
	defer io.WriteString(w, "</ListBucketResult>")
	if q.Get("delimiter") != "" {
		names, _ := s.objects.Folders(r.Context(), q.Get("prefix"))
		for _, name := range slices.Backward(names) {
			fmt.Fprintf(w, "<CommonPrefixes><Prefix>%s/</Prefix></CommonPrefixes>", url.QueryEscape(q.Get("prefix")+name))
		}
		return
	}
	after := max(q.Get("start-after"), q.Get("continuation-token"))
	s.objects.List(r.Context(), q.Get("prefix"), after, func(key string, size int64) bool {
		fmt.Fprintf(w, "<Contents><Key>%s</Key><Size>%d</Size></Contents>", url.QueryEscape(key), size)
		if n++; n == 2 {
			fmt.Fprintf(w, "<IsTruncated>true</IsTruncated><NextContinuationToken>%s</NextContinuationToken>", key)
		}
		return n < 2
	})
}

func serveRole(w http.ResponseWriter, r *http.Request) {
	if !strings.HasSuffix(r.URL.Path, "/archiver") {
		io.WriteString(w, "archiver")
		return
	}
	fmt.Fprintf(w, `{"Code":"Success","AccessKeyId":%q,"SecretAccessKey":%q,"Expiration":"2100-01-01T00:00:00Z"}`,
		accessKey, secretKey)
}

func withoutCredentials(t *testing.T, text string) {
	t.Helper()
	if strings.Contains(text, accessKey) || strings.Contains(text, secretKey) {
		t.Errorf("an error has a credential: %s", text)
	}
}

func TestTheErrorsOfAServer(t *testing.T) {
	// The library pauses even after its last try.
	defer func(usual time.Duration) { minio.DefaultRetryUnit = usual }(minio.DefaultRetryUnit)
	minio.DefaultRetryUnit = time.Microsecond
	s := newServer(t)
	b := bucket.Once(open(t, s.config("")))
	for _, tc := range []struct {
		status int
		code   string
		want   error
	}{
		{403, "SignatureDoesNotMatch", bucket.ErrDenied},
		{400, "ExpiredToken", bucket.ErrDenied},
		{404, "NoSuchBucket", bucket.ErrNoBucket},
		{400, "AuthorizationHeaderMalformed", bucket.ErrNoBucket},
		{507, "XMinioStorageFull", bucket.ErrFull},
		{400, "XMinioAdminBucketQuotaExceeded", bucket.ErrFull},
		{403, "QuotaExceeded", bucket.ErrFull},
		{503, "SlowDown", bucket.ErrThrottled},
		{500, secretKey, bucket.ErrUnavailable},
	} {
		s.answer(func(w http.ResponseWriter, _ *http.Request) { refuse(w, tc.status, tc.code) })
		withoutCredentials(t, failsWith(t, b, tc.want))
	}
	// The page of a proxy does not say that an object is missing.
	s.answer(http.NotFound)
	failsWith(t, b, bucket.ErrUnavailable)
	s.answer(func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) })
	withoutCredentials(t, failsWith(t, b, bucket.ErrUnavailable))
}

func TestAServerThatDoesNotFitItsAddress(t *testing.T) {
	plain, secure := newServer(t), &server{t: t}
	secure.Server = httptest.NewUnstartedServer(secure)
	secure.Config.ErrorLog = log.New(io.Discard, "", 0)
	secure.StartTLS()
	defer secure.Close()
	for remedy, s := range map[string]*server{"endpoint=http://": plain, "SSL_CERT_FILE": secure} {
		c := s.config("")
		c.URL = strings.Replace(c.URL, "http://", "", 1)
		if err := bucket.Once(open(t, c)).Put(t.Context(), "a", nil); !strings.Contains(fmt.Sprint(err), remedy) {
			t.Errorf("%v, want the remedy %s", err, remedy)
		}
	}
}

func TestAFrozenServer(t *testing.T) {
	s := newServer(t)
	c := s.config("")
	c.Timeout = 20 * time.Millisecond
	s.answer(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodGet { // It freezes within the answer.
			w.Header().Set("Last-Modified", time.Now().UTC().Format(http.TimeFormat))
			w.Header().Set("Content-Length", "10")
			http.NewResponseController(w).Flush()
		}
		<-t.Context().Done()
	})
	failsWith(t, open(t, c), bucket.ErrTimeout)
}

func TestCredentialsAsPeopleSaveThem(t *testing.T) {
	const ini = "[other]\r\naws_access_key_id = X\r\naws_secret_access_key = Y\r\n\r\n" +
		"[default]\r\n; a comment\r\naws_access_key_id = AKIAKEY\r\naws_secret_access_key = se/cr+et=\r\n"
	wide, _ := unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().String(ini)
	s := newServer(t)
	c := s.config("")
	c.CredentialsFile = filepath.Join(t.TempDir(), "credentials")
	c.Getenv = func(string) string { return "" }
	for _, text := range []string{
		ini, wide, strings.Replace(ini, "[default]", "\ufeff[default]", 1),
		"\ufeffAWS_ACCESS_KEY_ID=AKIAKEY\nAWS_SECRET_ACCESS_KEY=se/cr+et=",
		"export AWS_ACCESS_KEY_ID=\"AKIAKEY\" # mine\nexport AWS_SECRET_ACCESS_KEY='se/cr+et='  \n",
		"[profile tandem]\naws_access_key_id: AKIAKEY\naws_secret_access_key: se/cr+et=\n",
	} {
		testkit.Must(t, os.WriteFile(c.CredentialsFile, []byte(text), 0o600))
		if err := open(t, c).Put(t.Context(), "a", nil); err != nil {
			t.Errorf("%q: %v", text, err)
		}
		decoded, err := textfile.Decode([]byte(text))
		testkit.Must(t, err)
		if got := bucket.ParseCredentials(decoded, "default")["AWS_SECRET_ACCESS_KEY"]; got != secretKey {
			t.Errorf("%q has the secret %q", text, got)
		}
	}
	testkit.Must(t, os.WriteFile(c.CredentialsFile, []byte(accessKey+":"+secretKey), 0o600))
	for _, file := range []string{c.CredentialsFile, secretKey, ""} {
		c.CredentialsFile = file
		_, err := bucket.Open(c)
		if !errors.Is(err, bucket.ErrNoCredentials) {
			t.Fatalf("the file %q: %v", file, err)
		}
		withoutCredentials(t, err.Error())
	}
}

func TestARoleThatTheAddressNames(t *testing.T) {
	// The library reads these itself, and would prefer them to the fake.
	for _, name := range []string{
		"AWS_WEB_IDENTITY_TOKEN_FILE", "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI", "AWS_CONTAINER_CREDENTIALS_FULL_URI",
	} {
		t.Setenv(name, "")
	}
	s := newServer(t)
	c := s.config("&role=" + s.URL)
	c.Getenv = func(string) string { return "" }
	testkit.Must(t, open(t, c).Put(t.Context(), "a", nil))
	s.answer(func(w http.ResponseWriter, _ *http.Request) { refuse(w, http.StatusNotFound, "") })
	withoutCredentials(t, failsWith(t, bucket.Once(open(t, c)), bucket.ErrNoCredentials))
}

func FuzzCredentialsAndAddresses(f *testing.F) {
	f.Add("[default]\na = 'b' # c\n")
	f.Add("s3://bucket/a?endpoint=http://h:1&role=true")
	f.Fuzz(func(t *testing.T, text string) {
		for name, value := range bucket.ParseCredentials(text, "default") {
			if name == "" || strings.ContainsAny(value, "\r\n") {
				t.Errorf("%q = %q", name, value)
			}
		}
		if u, err := url.Parse(text); err == nil && u.Scheme != "" && u.User != nil && bucket.CheckURL(text) == nil {
			t.Errorf("%q is accepted", text)
		}
	})
}
