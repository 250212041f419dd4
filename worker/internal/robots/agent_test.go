// SPDX-License-Identifier: Apache-2.0

package robots

import "testing"

func TestGroupOfUserAgent(t *testing.T) {
	t.Parallel()
	rules := Parse("User-agent: starbot*\nDisallow: /*star\nUser-agent: LabBot\nDisallow: /*lab\nUser-agent: *\nDisallow: /*any\n")
	const chrome = "Mozilla/5.0 (X11; Linux x86_64) AppleWebKit/537.36 (KHTML, like Gecko) Chrome/120.0 Safari/537.36"
	for agent, want := range map[string]string{
		"starbot/2":                                   "star",
		"Mozilla/5.0 (X11) LabBot/1.0":                "lab",
		chrome + " LabBot (+https://example.org)":     "lab",
		"Mozilla/5.0 (compatible; LabBot/2; +x)":      "lab",
		"Mozilla/4.0 (compatible; MSIE 6.0) LabBot/1": "lab",
		"Mozilla/5.0 +https://example.org LabBot/1.0": "lab",
		"other/1 LabBot/1.0":                          "any",
		chrome:                                        "any",
		"":                                            "any",
	} {
		if got := rules.Check(CrawlerName(agent), "/star/lab/any").Rule; got != "Disallow: /*"+want {
			t.Errorf("%q: %s, want the rule of %s", agent, got, want)
		}
	}
}
