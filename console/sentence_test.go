// SPDX-License-Identifier: Apache-2.0

package console

import "testing"

func TestSentencesShowCommandsAsCode(t *testing.T) {
	for sentence, want := range map[string]string{
		"run `volley ls` or `<b>`":     "run <code>volley ls</code> or <code>&lt;b&gt;</code>",
		"`volley why JOB` says <it>":   `<a href="jobs/17"><code>volley why 17</code></a> says &lt;it&gt;`,
		"`volley get JOB --left`, JOB": "<code>volley get 17 --left</code>, JOB",
		"unexpected token `('":         "unexpected token `(&#39;",
		"`a' or `b'":                   "`a&#39; or `b&#39;",
		"```":                          "```",
	} {
		if got := string(drawSentence(nameJob("17", sentence))); got != "<bdi>"+want+"</bdi>" {
			t.Errorf("%q is drawn as %s", sentence, got)
		}
	}
}
