// SPDX-License-Identifier: Apache-2.0

package filelist

import (
	"strings"
	"testing"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestOnlyALaterStepOverwritesAVersion(t *testing.T) {
	t.Parallel()
	follows := func(a, b int) bool { return a == 2 && b < 2 }
	// Each word is a writer and a content.
	for written, want := range map[string]string{"0a": "a", "0a 0a 1a": "a", "0a 0b": "", "0a 1b": "", "0a 0b 1c 2d": "d", "2d 0a": "d", "0a 2b 3a": ""} {
		all := Versions{}
		for word := range strings.FieldsSeq(written) {
			all.Add("x", Version{&volleyv1.OutputFile{Digest: []byte(word[1:])}, int(word[0] - '0')}, follows)
		}
		got := ""
		if single, _ := all.Split(); len(single) > 0 {
			got = string(all["x"][0].File.GetDigest())
		}
		if got != want {
			t.Errorf("%s: got %q, want %q", written, got, want)
		}
	}
}
