// SPDX-License-Identifier: Apache-2.0

package worker

import (
	"bufio"
	"fmt"
	"net"
	"os"
	"strings"
	"testing"
)

// TestHelperSocket is the task of TestSocket when it is started as one.
func TestHelperSocket(t *testing.T) {
	if os.Getenv("HELPER_SOCKET") == "" {
		return // an ordinary run of the tests: nothing to help
	}
	path := os.Getenv("VOLLEY_SOCKET")
	c, err := net.Dial("unix", path)
	if err != nil {
		t.Fatal(err)
	}
	fmt.Fprintln(c, `{"metrics": {"loss": 100}, "result": {"note": "early"}}`)
	in := bufio.NewReader(c)
	for _, bad := range []string{`{"metrics": 3}`, `nonsense`, `{"other": {}}`, `{}`} {
		fmt.Fprintln(c, bad)
		line, err := in.ReadString('\n')
		if err != nil || !strings.HasPrefix(line, `{"error":`) {
			t.Fatalf("answer to %s: %q %v", bad, line, err)
		}
	}
	// The last words, and gone without waiting.
	fmt.Fprintf(c, "{\"metrics\": {\"loss\": %s, \"acc\": 2}}\n{\"result\": {\"note\": \"later\"}}\n", os.Getenv("VOLLEY_INDEX"))
	os.Exit(0)
}
