// SPDX-License-Identifier: Apache-2.0

package credential

import (
	"context"
	"os"
	"os/user"
	"strconv"
	"strings"
	"unicode"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
)

const (
	// userKey is binary, since names may have any letters, and does not begin with
	// "volley-": a coordinator passes it on to the one that leads.
	userKey = "user-bin"
	// maxUser is more than any system allows.
	maxUser = 255
)

type userNameKey struct{}

// AsUser makes WithUser name another user: for a benchmark that plays many on a coordinator of its own.
func AsUser(ctx context.Context, name string) context.Context {
	return context.WithValue(ctx, userNameKey{}, name)
}

// PlaysUser reports whether ctx comes from AsUser.
func PlaysUser(ctx context.Context) bool { return ctx.Value(userNameKey{}) != nil }

// WithUser adds the operating system's name for the current user to an outgoing call.
func WithUser(ctx context.Context) context.Context {
	if name, ok := ctx.Value(userNameKey{}).(string); ok {
		return metadata.AppendToOutgoingContext(ctx, userKey, name)
	}
	return metadata.AppendToOutgoingContext(ctx, userKey, LoginName())
}

// LoginName is the user of the jobs that this process submits without a certificate.
func LoginName() string {
	name := strconv.Itoa(os.Getuid()) // in a container the user may have no passwd entry
	if u, err := user.Current(); err == nil {
		name = u.Username
	}
	return name
}

// User returns the user name that the caller claims, or "". It is not authenticated: good enough for
// attribution where all callers share one token, but never for access control.
func User(ctx context.Context) (string, error) {
	values := metadata.ValueFromIncomingContext(ctx, userKey)
	if len(values) == 0 {
		return "", nil
	}
	name := values[0]
	if len(values) > 1 || len(name) > maxUser || strings.ContainsFunc(name, func(r rune) bool { return !unicode.IsGraphic(r) || r == unicode.ReplacementChar }) {
		return "", status.Errorf(codes.InvalidArgument, "the metadata %s must be one name of at most %d bytes that can be printed", userKey, maxUser)
	}
	return name, nil
}
