package bucket

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/tandemlog/tandem/pkg/testkit"
)

func TestEmptyPagesProlongAListing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var pages atomic.Int32
		server := httptest.NewTestServer(t, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			<-time.After(time.Second)
			page := "<IsTruncated>true</IsTruncated><NextContinuationToken>next</NextContinuationToken>"
			if pages.Add(1) == 40 {
				page = "<Contents><Key>a</Key></Contents>"
			}
			io.WriteString(w, "<ListBucketResult>"+page+"</ListBucketResult>")
		}))
		core, err := minio.NewCore("example.com", &minio.Options{Transport: server.Client().Transport, Region: "r"})
		testkit.Must(t, err)
		s, found := &s3{core: core, bucket: "bucket", timeout: 30 * time.Second}, ""
		err = s.objects(t.Context(), "", "", func(e entry) bool {
			found += e.key
			return true
		})
		if err != nil || found != "a" {
			t.Errorf("found %q in %d pages, %v", found, pages.Load(), err)
		}
	})
}

func TestARoleKeepsItsCredentialsWhileTheyAreValid(t *testing.T) {
	// The library reads these itself, and would prefer them to the fake.
	for _, name := range []string{
		"AWS_WEB_IDENTITY_TOKEN_FILE", "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI", "AWS_CONTAINER_CREDENTIALS_FULL_URI",
	} {
		t.Setenv(name, "")
	}
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		server := httptest.NewTestServer(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			switch {
			case time.Since(began) > 0:
				w.WriteHeader(http.StatusInternalServerError)
			case strings.HasSuffix(r.URL.Path, "/archiver"):
				fmt.Fprintf(w, `{"Code":"Success","AccessKeyId":"key","SecretAccessKey":"secret","Expiration":%q}`,
					began.Add(time.Hour).Format(time.RFC3339))
			default:
				io.WriteString(w, "archiver")
			}
		}))
		keys := credentials.New(&role{IAM: &credentials.IAM{Endpoint: "http://example.com", Client: server.Client()}})
		for _, age := range []time.Duration{0, 50 * time.Minute, 59 * time.Minute} {
			<-time.After(time.Until(began.Add(age)))
			if v, err := keys.GetWithContext(nil); err != nil || v.AccessKeyID != "key" {
				t.Errorf("after %v: the key %q, %v", age, v.AccessKeyID, err)
			}
		}
		<-time.After(2 * time.Minute)
		if _, err := keys.GetWithContext(nil); !errors.Is(err, ErrNoCredentials) {
			t.Errorf("after their end: %v", err)
		}
	})
}
