// SPDX-License-Identifier: Apache-2.0

package sitereader

import "testing"

func TestSiteOfAddedRecord(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ name, command, record, want string }{
		{"the only URL", "", `{"depth":3,"page":"https://www.a.example/x"}`, "a.example"},
		{"the first of several", "", `{"page":"https://a.example/","from":"https://b.example/"}`, "a.example"},
		{"the column url", "", `{"from":"https://b.example/","URL":"https://a.example/"}`, "a.example"},
		{"the column that the command names", "curl {image}", `{"url":"https://b.example/","image":"https://a.example/"}`, "a.example"},
		{"a host that the command makes a URL", "curl https://{host}/feed", `{"host":"a.example"}`, "a.example"},
		{"escapes", "", `{"url":"http:\/\/127.0.0.1:81\/"}`, "127.0.0.1:81"},
		{"a name that is no URL", "cat {file}", `{"file":"a.txt"}`, ""},
		{"no host", "", `{"url":"http://"}`, ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			job := &crawl{columns: newColumnChooser(c.command)}
			for range 2 { // the second is cached
				if got := job.SiteOfAdded(c.record); got != c.want {
					t.Errorf("got %q, want %q", got, c.want)
				}
			}
		})
	}
}
