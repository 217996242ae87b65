package config

import "testing"

// Readers see the settings, and a URL may have a secret in its login or its query.
func TestShownHidesTheSecretsOfURLs(t *testing.T) {
	for url, want := range map[string]string{
		"https://a.example/check":                 "https://a.example/check",
		"https://ada:s3cr3t@a.example/":           "https://ada:hidden@a.example/",
		"https://ada:s3@cr3t@a.example/@b":        "https://ada:hidden@a.example/@b",
		"https://a.example/check?code=s3cr3t&b=1": "https://a.example/check?hidden",
		"http://a:1?s3cr3t, http://b:2/?s3cr3t":   "http://a:1?hidden, http://b:2/?hidden",
	} {
		c := Default()
		got := ""
		for _, k := range Keys() {
			if k.Name == "auth_http.url" {
				k.Set(k.In(&c), url)
				got = k.Shown(c)
			}
		}
		if got != want {
			t.Errorf("%s is shown as %q, want %q", url, got, want)
		}
	}
}
