// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"fmt"
	"strings"
	"testing"
)

func TestLookalikesAreNamed(t *testing.T) {
	t.Parallel()
	const quote, dash, tab = "is a typographic quote", "is a typographic dash", "a tab"
	for src, want := range map[string]string{
		"command: [echo, “{index}”]\narray: 2\n":               ":1:17: “ " + quote,
		"command: [echo, \"a\", ‘{index}’]\n":                  ":1:22: ‘ " + quote,
		"command: [echo, \"a”]\n":                              ":1:19: ” " + quote,
		"command: [echo, \"a”, \"b\"]\n":                       quote,
		"command: [echo, „a“]\n":                               quote,
		"run: “echo a: b”\n":                                   quote,
		"run: x\ntimeout: “10m”\n":                             ":2:10: “ " + quote,
		"“run”: x\n":                                           quote,
		"run: x\nresources:\n  cpu: 1\n\tmemory: 1GB\n":        tab,
		"run: x\nresources:\n  cpu: 1\n \tmemory: 1GB\n":       tab,
		"run: x\n\tarray: 2\n":                                 tab,
		"run: |\n\techo a\n":                                   tab,
		"run: |\n  echo a\n\techo b\n":                         tab,
		"run: x\narray\t2\n":                                   tab,
		"run: curl -u “me:pw” x\n":                             ":1:14: “ " + quote,
		"run: |\n  true\n  echo --name=‘a b’\n":                ":3:15: ‘ " + quote,
		"run: echo \"a b”\n":                                   ":1:15: ” " + quote,
		"command: [echo, --name=“a”]\n":                        ":1:24: “ " + quote,
		"command: [echo, —-config, x]\n":                       ":1:17: — " + dash,
		"run: echo –lr 1\n":                                    ":1:11: – " + dash,
		"run: echo {x}\nsweep: {params: {x: [−1, 1]}}\n":       ":2:22: − " + dash,
		"run: echo \"say “a”\" it’s – ' –b'\n":                 "",
		"run: |\n  # “a”\n  cat <<E\n  “b”\n  E\n":             "",
		"run: |\n  #!/usr/bin/env python3\n  '''it's “a”'''\n": "",
		"run: |\n  '“a”'\n  \techo b\n":                        "",
		"command: [echo, \"“a”\", it’s] # “b”\n":               "",
	} {
		file, err := Parse("job.yaml", []byte(src))
		got := fmt.Sprint(err)
		if err == nil {
			got = ""
			for _, warning := range file.Warnings {
				got += fmt.Sprintf(":%d:%d: %s", warning.Position.Line, warning.Position.Column, warning.Text)
			}
		}
		if !strings.Contains(got, want) || want == "" && got != "" {
			t.Errorf("%q: got %q, want %q", src, got, want)
		}
	}
}
