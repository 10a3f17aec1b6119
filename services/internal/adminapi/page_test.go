package adminapi

import (
	"slices"
	"strings"
	"testing"

	adminv1 "github.com/tandemlog/tandem/gen/tandem/admin/v1"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/errdefs"
)

// pageOfLetters returns a page of a list that has an entry for each letter.
func pageOfLetters(t *testing.T, letters, padding string, req *adminv1.ListTopicsRequest) string {
	t.Helper()
	p, err := pageOf(req)
	if err != nil {
		t.Fatal(err)
	}
	var all []*config.Account
	for _, letter := range letters {
		all = append(all, &config.Account{Name: string(letter), CertificateNames: []string{padding}})
	}
	all, req.PageToken = take(p, all, (*config.Account).GetName)
	var got strings.Builder
	for _, a := range all {
		got.WriteString(a.GetName())
	}
	return got.String()
}

func TestPagesGoOnWhileTheListChanges(t *testing.T) {
	req, got := &adminv1.ListTopicsRequest{PageSize: 2}, []string(nil)
	for _, letters := range []string{"bcdefg", "abdefg", "efg"} {
		got = append(got, pageOfLetters(t, letters, "", req))
	}
	if !slices.Equal(got, []string{"bc", "de", "fg"}) || req.GetPageToken() != "" {
		t.Errorf("%v, and then %q", got, req.GetPageToken())
	}
}

func TestAPageIsBoundedInBytesButNeverEmpty(t *testing.T) {
	for size, want := range map[int]string{maxPageBytes / 3: "ab", maxPageBytes: "a"} {
		req := &adminv1.ListTopicsRequest{}
		if got := pageOfLetters(t, "abc", strings.Repeat("x", size), req); got != want || req.GetPageToken() == "" {
			t.Errorf("entries of %d bytes: %q", size, got)
		}
	}
}

func TestAWrongPageNamesItsField(t *testing.T) {
	first, _ := pageOf(&adminv1.ListTopicsRequest{})
	for req, field := range map[pagedRequest]string{
		&adminv1.ListTopicsRequest{PageSize: -1}:                                  "page_size",
		&adminv1.ListTopicsRequest{PageToken: first.tokenAfter("a"), Prefix: "x"}: "page_token",
		&adminv1.ListAccountsRequest{PageToken: first.tokenAfter("a")}:            "page_token",
	} {
		if _, err := pageOf(req); err == nil || errdefs.As(err).Field != field {
			t.Errorf("%v: %v", req, err)
		}
	}
}

func FuzzPageToken(f *testing.F) {
	first, _ := pageOf(&adminv1.ListTopicsRequest{})
	f.Add(first.tokenAfter("orders"), int32(0))
	f.Add("\xff=", int32(1<<30))
	f.Fuzz(func(t *testing.T, text string, size int32) {
		p, err := pageOf(&adminv1.ListTopicsRequest{PageToken: text, PageSize: size})
		if err == nil && (p.size < 1 || p.size > maxPageSize) ||
			err != nil && errdefs.ClassOf(err) != errdefs.InvalidArgument {
			t.Fatalf("as a token: %+v, %v", p, err)
		}
		if p, err = pageOf(&adminv1.ListTopicsRequest{PageToken: first.tokenAfter(text)}); err != nil || p.after != text {
			t.Fatalf("as a key: %+v, %v", p, err)
		}
	})
}
