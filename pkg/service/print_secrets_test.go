package service

import "testing"

func TestPrintedURLsHaveNoCredentials(t *testing.T) {
	for url, want := range map[string]string{
		"https://user:pass/w@rd@otel:4318/v1": "https://xxxxx@otel:4318/v1",
		"user:password@otel:4317":             "xxxxx@otel:4317",
		"https://otel/v1?api-key=abc&a=b":     "https://otel/v1?api-key=xxxxx&a=b",
		"s3://bucket/a?region=eu":             "s3://bucket/a?region=eu",
		"file:///mnt/a@b":                     "file:///mnt/a@b",
		"/mnt/a@b":                            "/mnt/a@b",
	} {
		if got := withoutCredentials("endpoint", url); got != want {
			t.Errorf("%s is printed as %s", url, got)
		}
	}
}
