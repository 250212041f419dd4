// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"path/filepath"
	"strings"
	"testing"
)

func TestScriptWithWindowsLineEndsIsRefused(t *testing.T) {
	t.Parallel()
	for job, isRefused := range map[string]bool{
		"command: [bash, w.sh]": true, "run: date; bash tool": true, "run: . ./w.sh": true,
		"run: cat w.sh": false, "run: date\ninputs: [w.sh]": false, "run: dos2unix w.sh; sh w.sh": false, "run: python3 quiet.py": false,
	} {
		dir := tree(t, map[string]string{
			"job.yaml": job, "w.sh": "cd .\r\necho hi > o.txt\r\n", "tool": "#!/usr/bin/env bash\r\ndate\r\n", "quiet.py": "print(1)\r\n",
		})
		l, err := Load(t.Context(), filepath.Join(dir, "job.yaml"), Options{})
		if err == nil {
			l.Close()
		}
		if (err != nil) != isRefused || (isRefused && !strings.Contains(err.Error(), "has Windows line ends")) {
			t.Errorf("%q: got the error %v", job, err)
		}
	}
}
