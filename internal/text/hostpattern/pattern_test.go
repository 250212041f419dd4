// SPDX-License-Identifier: Apache-2.0

package hostpattern

import "testing"

func TestParse(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"*": "*", " API.Example.com. ": "api.example.com", "https://u:p@api.example.com/v1?a=b": "api.example.com",
		"api.example.com/v1": "api.example.com", "http://localhost:08000/": "localhost:8000", "my_host": "my_host",
		"0:0::1": "::1", "[::1]": "::1", "[::1]:8443": "[::1]:8443", "bücher.example": "xn--bcher-kva.example",
		"": "", "*.example.com": "", "*:443": "", ".example.com": "", "a b": "", "a,b": "", "a:0": "", "a:65536": "", "a:b": "", "ftp://a": "", "{host}": "",
	} {
		got, err := Parse(text)
		if again, _ := Parse(got); got != want || again != want || (err != nil) != (want == "") {
			t.Errorf("Parse(%q) = %q, %v, and then %q; want %q", text, got, err, again, want)
		}
	}
}

func TestLookup(t *testing.T) {
	t.Parallel()
	values := map[string]string{"a.test": "host", "a.test:8443": "port", "::1": "address", Any: "any"}
	for host, want := range map[string]string{
		"a.test:443": "host", "A.test.:80": "host", "a.test:8443": "port", "[0::1]:1": "address", "www.a.test:443": "", "*:443": "", "": "",
	} {
		if got := Lookup(values, host); got != want {
			t.Errorf("Lookup(%q) = %q, want %q", host, got, want)
		}
	}
}
