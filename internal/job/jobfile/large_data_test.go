// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"fmt"
	"strings"
	"testing"

	"github.com/volley-batch/volley/internal/data/bundle"
	"github.com/volley-batch/volley/sharding"
)

func TestLargeData(t *testing.T) {
	t.Parallel()
	content := map[string]string{
		"model.bin": strings.Repeat("m", 2000), "a.bin": strings.Repeat("a", 700), "b.bin": strings.Repeat("b", 600),
		"big/x": strings.Repeat("x", 800), "big/y": strings.Repeat("y", 800), "big/z.log": "12345", "big/.env": "K=1", ".volleyignore": "*.log\n",
	}
	for n := range 30 {
		content[fmt.Sprintf("many/%d/%d.jpg", n%2, n)] = "j"
	}
	dir := tree(t, content)
	for _, tt := range []struct {
		job, want string
		runsHere  bool
	}{
		{"run: cat model.bin", "model.bin 2000;", true},
		{"run: cat model.bin\nworkdir: .", "", true},
		{"run: cat many/*/*.jpg", "many 30;", true},
		{"run: ls big", "big 1600;", true},
		{"run: ls big; cat big/z.log", "big 1605;", true},
		{"run: 'true'\ninputs: [many]", "many 30;", true},
		{"run: 'true'\ninputs: [many, many/1, model.bin]", "many 30;model.bin 2000;", true},
		{"run: 'true'\ninputs: ['many/*/*.jpg']", "many 30;", false},
		{"run: 'true'\ninputs: ['*.bin']", "a.bin and other files 2700;", false},
		{"run: 'true'\ninputs: [.]", "a.bin and other files 2700;big 1603;many/0 15;many/1 15;", false},
	} {
		o := Options{FileBytes: 1000, SnapshotBytes: 1000, SnapshotFiles: 21, Remote: true, SendData: true}
		l, got := loadIn(t, dir, tt.job, o), ""
		for _, data := range l.UnsentData() {
			x, err := data.Cut(t.Context(), bundle.Options{})
			if err != nil {
				t.Fatal(err)
			}
			data.Attach(x.Bundle())
			got += fmt.Sprintf("%s %d;", data.Name, x.Bytes())
		}
		if got != tt.want || len(l.UnsentData()) > 0 {
			t.Errorf("%s: sent %q, want %q", tt.job, got, tt.want)
		}
		o.Remote, o.SendData = false, false
		if tt.runsHere && sharding.JobIdentity(loadIn(t, dir, tt.job, o).Spec) != sharding.JobIdentity(l.Spec) {
			t.Errorf("%s: a result of another machine would not count here", tt.job)
		}
	}
}
