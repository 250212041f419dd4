// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"strings"
	"testing"
)

func TestPlacedFilesAreNoInputs(t *testing.T) {
	t.Parallel()
	dir := tree(t, map[string]string{
		"in/a.wav": "", "in/b.wav": "", "labels/a.txt": "", "exp/one.py": "import shared", "exp/shared.py": "",
		"t.csv":      "id,sound,other,link,tool\n1,in/a.wav,in/b.wav,in/b.wav,/bin/sh\n2,gone,,https://example.com/c,\n",
		"sounds.txt": strings.Repeat("in/b.wav\n", maxVariants) + "in/a.wav\n", "labels/in/a.wav": "",
		"label.py": "import sys\nopen(sys.argv[1] + '.cue')", "in/b.wav.cue": "x",
		"commands.txt": strings.Repeat("true\n", maxVariants) + "python3 exp/one.py\n",
	})
	for _, c := range []struct{ over, command, columns, inputs string }{
		{"in/*.wav", "wc, '{file}'", "", ""},
		{"in/*.wav", "cmp, '{file}', in/a.wav", "", "in/a.wav"},
		{"in/*.wav", "cat, '{file}', 'labels/{stem}.txt'", "", "labels/a.txt"},
		{"exp/o*.py", "python3, '{file}'", "", "exp/one.py exp/shared.py"},
		{"t.csv", "wc, '{id}', '{sound}'", "sound", ""},
		{"t.csv", "wc, '{link}'", "", "in/b.wav"},
		{"t.csv", "'{tool}'", "", ""},
		{"sounds.txt", "cat, '{line}', 'labels/{line}'", "line", "labels/in/a.wav"},
		{"sounds.txt", "python3, label.py, '{line}'", "line", "in/b.wav.cue label.py"},
		{"commands.txt", "sh, -c, '{line}'", "", "exp/one.py exp/shared.py"},
	} {
		l := loadIn(t, dir, "command: ["+c.command+"]\nmap: {placeFiles: true, over: '"+c.over+"'}", Options{})
		var inputs []string
		for _, in := range l.Spec.GetInputs() {
			if !in.GetDirectory() {
				inputs = append(inputs, in.GetPath())
			}
		}
		columns := l.Spec.GetSpace().GetMap().GetFileColumns()
		if strings.Join(columns, " ") != c.columns || strings.Join(inputs, " ") != c.inputs {
			t.Errorf("%+v: got the columns %q and the inputs %q", c, columns, inputs)
		}
	}
}
