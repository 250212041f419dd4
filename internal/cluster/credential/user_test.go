// SPDX-License-Identifier: Apache-2.0

package credential

import (
	"os/user"
	"strings"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
)

func TestUser(t *testing.T) {
	t.Parallel()
	sent, _ := metadata.FromOutgoingContext(WithUser(t.Context()))
	name, err := User(metadata.NewIncomingContext(t.Context(), sent))
	if u, uerr := user.Current(); uerr == nil && name != u.Username || err != nil || name == "" {
		t.Errorf("%q, %v", name, err)
	}
	if name, err := User(t.Context()); name != "" || err != nil {
		t.Errorf("of a caller that says nothing: %q, %v", name, err)
	}
	for _, tt := range []struct {
		values []string
		ok     bool
	}{
		{[]string{"Jürgen Ä."}, true},
		{[]string{strings.Repeat("a", 255)}, true},
		{[]string{strings.Repeat("a", 256)}, false},
		{[]string{"ann\x1b[31m"}, false},
		{[]string{"ann\xff"}, false},
		{[]string{"ann", "bob"}, false},
	} {
		name, err := User(metadata.NewIncomingContext(t.Context(), metadata.MD{"user-bin": tt.values}))
		if tt.ok && (err != nil || name != tt.values[0]) || !tt.ok && status.Code(err) != codes.InvalidArgument {
			t.Errorf("%q: %q, %v", tt.values, name, err)
		}
	}
}
