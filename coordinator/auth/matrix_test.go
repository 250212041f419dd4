// SPDX-License-Identifier: Apache-2.0

package auth

import (
	"context"
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/volley-batch/volley/internal/cluster/pki"
)

var update = flag.Bool("update", false, "write testdata/matrix.txt")

const matrixFile = "testdata/matrix.txt"

// services of the API, as they are registered with the program.
func services() []protoreflect.ServiceDescriptor {
	var list []protoreflect.ServiceDescriptor
	protoregistry.GlobalFiles.RangeFilesByPackage("volley.v1", func(f protoreflect.FileDescriptor) bool {
		for i := range f.Services().Len() {
			list = append(list, f.Services().Get(i))
		}
		return true
	})
	return list
}

func fullMethod(m protoreflect.MethodDescriptor) string {
	return fmt.Sprintf("/%s/%s", m.Parent().FullName(), m.Name())
}

// reached is what a call that was let through ends with.
var reached = status.Error(codes.DataLoss, "the handler was reached")

// registerAll adds every service but the AuthService's own, whose handlers
// only say that they were reached.
func registerAll(g *grpc.Server) {
	for _, s := range services() {
		if s.Name() == "AuthService" {
			continue
		}
		d := grpc.ServiceDesc{ServiceName: string(s.FullName()), HandlerType: (*any)(nil)}
		for i := range s.Methods().Len() {
			m := s.Methods().Get(i)
			if m.IsStreamingClient() || m.IsStreamingServer() {
				d.Streams = append(d.Streams, grpc.StreamDesc{
					StreamName: string(m.Name()), ServerStreams: m.IsStreamingServer(), ClientStreams: m.IsStreamingClient(),
					Handler: func(any, grpc.ServerStream) error { return reached },
				})
				continue
			}
			d.Methods = append(d.Methods, grpc.MethodDesc{
				MethodName: string(m.Name()),
				Handler: func(srv any, ctx context.Context, dec func(any) error, in grpc.UnaryServerInterceptor) (any, error) {
					req := dynamicpb.NewMessage(m.Input())
					if err := dec(req); err != nil {
						return nil, err
					}
					info := &grpc.UnaryServerInfo{Server: srv, FullMethod: fullMethod(m)}
					return in(ctx, req, info, func(context.Context, any) (any, error) { return nil, reached })
				},
			})
		}
		g.RegisterService(&d, new(any))
	}
}

func callOnce(ctx context.Context, conn *grpc.ClientConn, m protoreflect.MethodDescriptor) error {
	if !m.IsStreamingClient() && !m.IsStreamingServer() {
		return conn.Invoke(ctx, fullMethod(m), dynamicpb.NewMessage(m.Input()), dynamicpb.NewMessage(m.Output()))
	}
	s, err := conn.NewStream(ctx, &grpc.StreamDesc{ServerStreams: true, ClientStreams: true}, fullMethod(m))
	if err != nil {
		return err
	}
	_ = s.SendMsg(dynamicpb.NewMessage(m.Input())) // it may be refused before
	return s.RecvMsg(dynamicpb.NewMessage(m.Output()))
}

// TestMatrix makes every call of the API as every kind of caller, over real
// connections, and holds the outcome against testdata/matrix.txt: who reviews a
// change sees who may do more than before.
func TestMatrix(t *testing.T) {
	t.Parallel()
	c := newCell(t, registerAll)
	type column struct {
		name string
		conn *grpc.ClientConn
	}
	columns := []column{{"nobody", c.stranger()}, {"wrong-token", c.local("guess")}}
	for _, r := range pki.Roles() {
		columns = append(columns, column{string(r), c.asRole(r)})
	}
	columns = append(columns, column{"local", c.local(localToken)})
	var lines []string
	for _, s := range services() {
		for i := range s.Methods().Len() {
			m := s.Methods().Get(i)
			if _, ok := accessRules[fullMethod(m)]; !ok {
				t.Errorf("%s is not in the table of coordinator/auth/table.go: every caller is refused until somebody decides who may call it", fullMethod(m))
				continue
			}
			line := strings.TrimPrefix(fullMethod(m), "/volley.v1.") + ":"
			for _, col := range columns {
				err := callOnce(t.Context(), col.conn, m)
				switch code := status.Code(err); code {
				case codes.Unauthenticated:
					// Join and RenewExpired let everybody in, and refuse the proof in the request.
					if !strings.Contains(err.Error(), "the token is not known") && !strings.Contains(err.Error(), "no certificate to renew") {
						continue
					}
				case codes.PermissionDenied:
					continue
				case codes.DataLoss, codes.OK, codes.InvalidArgument, codes.NotFound, codes.FailedPrecondition:
				default:
					t.Errorf("%s as %s: %v", fullMethod(m), col.name, err)
				}
				line += " " + col.name
			}
			lines = append(lines, line)
		}
	}
	slices.Sort(lines)
	got := "# Who may call what. Written by `go test ./coordinator/auth -run TestMatrix -update`.\n" + strings.Join(lines, "\n") + "\n"
	if *update {
		if err := os.WriteFile(matrixFile, []byte(got), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(matrixFile)
	if err != nil {
		t.Fatal(err)
	}
	if got != string(want) {
		t.Errorf("who may call what has changed; if that is meant, write %s anew with -update:\n%s", matrixFile, difference(string(want), got))
	}
}

func difference(want, got string) string {
	var b strings.Builder
	a, z := strings.Split(want, "\n"), strings.Split(got, "\n")
	for _, line := range a {
		if !slices.Contains(z, line) {
			b.WriteString("- " + line + "\n")
		}
	}
	for _, line := range z {
		if !slices.Contains(a, line) {
			b.WriteString("+ " + line + "\n")
		}
	}
	return b.String()
}

// A rule for a call that does not exist protects nothing: it is a typing
// error, and the call that was meant is closed.
func TestTableHasNoTypos(t *testing.T) {
	t.Parallel()
	known, names := map[string]bool{}, map[string]bool{}
	for _, s := range services() {
		names[string(s.FullName())] = true
		for i := range s.Methods().Len() {
			known[fullMethod(s.Methods().Get(i))] = true
		}
	}
	for method, r := range accessRules {
		if service, _, _ := strings.Cut(strings.TrimPrefix(method, "/"), "/"); names[service] && !known[method] {
			t.Errorf("%s does not exist", method)
		}
		if r.minRole != "" && !r.minRole.IsUser() {
			t.Errorf("%s: the least role of people is %s", method, r.minRole)
		}
		if r.anyone != (method == tokens+"Join" || method == tokens+"RenewExpired") {
			t.Errorf("%s: open to callers without an identity: %v", method, r.anyone)
		}
	}
}

// What the table lacks is refused, to everybody.
func TestUnknownCallsAreRefused(t *testing.T) {
	t.Parallel()
	c := newCell(t, func(g *grpc.Server) {
		g.RegisterService(&grpc.ServiceDesc{ServiceName: "volley.v1.New", HandlerType: (*any)(nil), Streams: []grpc.StreamDesc{
			{StreamName: "Do", ServerStreams: true, ClientStreams: true, Handler: func(any, grpc.ServerStream) error { return reached }},
		}}, new(any))
	})
	for name, conn := range map[string]*grpc.ClientConn{"admin": c.asRole(pki.Admin), "coordinator": c.asRole(pki.Coordinator), "local": c.local(localToken)} {
		s, err := conn.NewStream(t.Context(), &grpc.StreamDesc{ServerStreams: true, ClientStreams: true}, "/volley.v1.New/Do")
		if err == nil {
			err = s.RecvMsg(dynamicpb.NewMessage(services()[0].Methods().Get(0).Input()))
		}
		if status.Code(err) != codes.PermissionDenied {
			t.Errorf("%s: %v", name, err)
		}
	}
}
