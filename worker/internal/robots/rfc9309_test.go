// SPDX-License-Identifier: Apache-2.0

package robots

import (
	"strings"
	"testing"
)

// TestRFC9309 has the figures and examples of the RFC. The crawler's part of figure 1, finding the name in
// a User-Agent header, is tested in worker/limit.
func TestRFC9309(t *testing.T) {
	t.Parallel()
	const simple = `User-Agent: *
Disallow: *.gif$
Disallow: /example/
Allow: /publications/

User-Agent: foobot
Disallow:/
Allow:/example/page.html
Allow:/example/allowed.gif

User-Agent: barbot
User-Agent: bazbot
Disallow: /example/page.html

User-Agent: quxbot
`
	disallow := func(pattern string) string { return "user-agent: *\ndisallow: " + pattern }
	only := func(pattern string) string { return disallow("/") + "\nallow: " + pattern }
	const (
		plainURL   = "/foo/bar?baz=https://foo.bar"
		escapedURL = "/foo/bar?baz=https%3A%2F%2Ffoo.bar"
	)
	for _, tt := range []struct {
		name, text string
		// Separated by spaces.
		agents, allowed, forbidden string
	}{
		{"figure 1", "user-agent: ExampleBot\ndisallow: /foo", "ExampleBot/0.1 examplebot EXAMPLEBOT", "/bar", "/foo"},
		{"figure 2", "user-agent: ExampleBot\ndisallow: /foo\ndisallow: /bar\n\nuser-agent: ExampleBot\ndisallow: /baz", "ExampleBot", "/qux", "/foo /bar /baz"},
		{"figure 3", "user-agent: *\ndisallow: /foo\ndisallow: /bar\n\nuser-agent: BazBot\ndisallow: /baz", "ExampleBot", "/baz", "/foo /bar"},
		{"2.2.1, no group", "user-agent: BazBot\ndisallow: /", "ExampleBot", "/ /baz", ""},
		{"2.2.2, case and first octet", disallow("/foo"), "x", "/Foo /a/foo", "/foo /foobar"},
		{"2.2.2, equivalent rules", disallow("/a%3Ab") + "\nallow: /a:b", "x", "/a:b /a%3Ab", ""},
		{"2.2.2, outside of groups", "disallow: /foo\n" + disallow("/bar"), "x", "/foo", "/bar"},
		{"figure 4, row 1", disallow("/foo/bar?baz=quz"), "x", "/foo/bar /foo/bar?baz=qux", "/foo/bar?baz=quz"},
		{"figure 4, row 2", disallow(plainURL), "x", "/foo/bar?baz=https", plainURL + " " + escapedURL},
		{"figure 4, row 2, escaped", disallow(escapedURL), "x", "/foo/bar?baz=https", plainURL + " " + escapedURL},
		{"figure 4, row 3", disallow("/foo/bar/ツ"), "x", "/foo/bar/%E3%83%85", "/foo/bar/ツ /foo/bar/%E3%83%84"},
		{"figure 4, row 4", disallow("/foo/bar/%E3%83%84"), "x", "/foo/bar/%E3%83%85", "/foo/bar/ツ /foo/bar/%E3%83%84"},
		{"figure 4, row 5", disallow("/foo/bar/%62%61%7A"), "x", "/foo/bar/bar", "/foo/bar/baz /foo/bar/%62%61%7A"},
		{"figure 4, row 5, plain", disallow("/foo/bar/baz"), "x", "/foo/bar/bar", "/foo/bar/%62%61%7A"},
		{"figure 5, #", only("/ # comment in line\n# comment on its own line\ndisallow: /foo"), "x", "/ /bar", "/foo"},
		{"figure 5, $", only("/this/path/exactly$"), "x", "/this/path/exactly", "/this/path/exactly/ /this/path/exactly$"},
		{"figure 5, *", only("/this/*/exactly"), "x", "/this//exactly /this/a/b/exactly /this/*/exactly", "/this/exactly"},
		{"figure 6, row 1", disallow("/path/file-with-a-%2A.html"), "x", "/path/file-with-a-b.html", "/path/file-with-a-*.html /path/file-with-a-%2a.html"},
		{"figure 6, row 2", disallow("/path/foo-%24"), "x", "/path/foo-", "/path/foo-$ /path/foo-%24 /path/foo-$x"},
		{"2.2.4", "user-agent: a\nsitemap: /s\nuser-agent: b\ndisallow: /foo\nsitemap: /t\ndisallow: /bar", "a b", "/s", "/foo /bar"},
		{"5.1, *", simple, "otherbot", "/ /publications/ /publications/a.gif /a.gif.html", "/example/ /example/page.html /a.gif /a/b.gif"},
		{"5.1, foobot", simple, "foobot", "/example/page.html /example/allowed.gif", "/ /publications/ /example/other.gif"},
		{"5.1, barbot and bazbot", simple, "barbot bazbot", "/ /example/ /a.gif", "/example/page.html /example/page.html?a"},
		{"5.1, quxbot", simple, "quxbot", "/ /example/page.html /a.gif", ""},
		// The text has disallow.gif as the URI, which the rule is no prefix of.
		{"5.2", "User-Agent: foobot\nAllow: /example/page/\nDisallow: /example/page/disallowed.gif", "foobot", "/example/page/a.gif", "/example/page/disallowed.gif"},
	} {
		rules := Parse(tt.text)
		for agent := range strings.FieldsSeq(tt.agents) {
			for want, paths := range map[bool]string{true: tt.allowed, false: tt.forbidden} {
				for path := range strings.FieldsSeq(paths) {
					if got := rules.Check(agent, path); got.Allowed != want {
						t.Errorf("%s: %s asks for %s: %+v", tt.name, agent, path, got)
					}
				}
			}
		}
	}
}
