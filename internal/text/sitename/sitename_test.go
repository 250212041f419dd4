// SPDX-License-Identifier: Apache-2.0

package sitename

import "testing"

func TestSiteOfText(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"https://www.example.com/a":       "example.com",
		"http://A.b.Example.co.uk.:8080/": "example.co.uk",
		"https://jo.github.io/":           "jo.github.io", // somebody else's than mo.github.io
		"https://github.io/":              "github.io",
		"https://www.bücher.example/":     "xn--bcher-kva.example",
		"http://localhost/":               "localhost:80",
		"http://127.0.0.1:8099/":          "127.0.0.1:8099",
		"https://[::1]/":                  "[::1]:443",
		" HTTPS://example.com?a=/b\n":     "example.com",
		"https://example.com/50%-off":     "example.com",
		"https://example.com":             "example.com",
		"ftp://example.com/":              "",
		"see https://example.com/":        "",
		"https:///a":                      "",
		"https://exa mple.com/":           "",
		"":                                "",
	} {
		if got := OfOrigin(OriginOf(text)); got != want {
			t.Errorf("%q: %q, want %q", text, got, want)
		}
	}
}
