// SPDX-License-Identifier: Apache-2.0

package executor

import (
	"testing"

	"github.com/volley-batch/volley/sharding"
)

func TestFileRecordKeepsBytesThatAreNotUTF8(t *testing.T) {
	t.Parallel()
	file, err := sharding.NewPoint([]string{"path", "stem"}, []sharding.Value{sharding.StringValue("/é\"\\\n/caf\xe9"), sharding.StringValue("\ufffd")})
	if err != nil {
		t.Fatal(err)
	}
	want := `{"path":"/é\u0022\u005c\u000a/caf\udce9","stem":"` + "\ufffd" + `"}`
	if got := string(appendFileRecord(nil, file)); got != want || !hasNonUTF8Name(file) {
		t.Errorf("got %s, want %s", got, want)
	}
}
