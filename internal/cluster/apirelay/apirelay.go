// SPDX-License-Identifier: Apache-2.0

package apirelay

import (
	"context"
	"errors"
	"io"
	"net"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/emptypb"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/volley-batch/volley/internal/cluster/credential"
	"github.com/volley-batch/volley/internal/cluster/rsh"
)

const (
	// requestLine begins like that of a remote shell, which also takes a connection of the socket for itself.
	requestLine = rsh.Magic + "api\n"
	// maxMessage is the coordinator's limit, in bytes.
	maxMessage = 64 << 20
	// credentialsMethod is the one call that the worker answers itself, since no response of a coordinator has a secret.
	credentialsMethod = "/volley.relay/GetS3Credentials" //nolint:gosec // a name
)

// Connect returns a companion's connection through the socket at a path. It reconnects by itself.
func Connect(socket string) (*grpc.ClientConn, error) {
	dial := func(ctx context.Context, _ string) (net.Conn, error) {
		conn, err := new(net.Dialer).DialContext(ctx, "unix", socket)
		if err != nil {
			return nil, err
		}
		if _, err = io.WriteString(conn, requestLine); err == nil {
			_, err = conn.Read(make([]byte, 1))
		}
		if err != nil {
			return nil, errors.Join(err, conn.Close())
		}
		return conn, nil
	}
	return grpc.NewClient("passthrough:///worker", grpc.WithContextDialer(dial), grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(maxMessage)))
}

// Coordinator returns the worker's connection, and waits until there is one.
type Coordinator func(context.Context) (grpc.ClientConnInterface, error)

// S3Credentials returns the newest secret with which a companion may use S3, or "".
type S3Credentials func(context.Context) (string, error)

// GetS3Credentials asks the worker behind a result of Connect. It waits for one that restarts.
func GetS3Credentials(ctx context.Context, conn grpc.ClientConnInterface) (string, error) {
	secret := new(wrapperspb.StringValue)
	if err := conn.Invoke(ctx, credentialsMethod, new(emptypb.Empty), secret, grpc.WaitForReady(true)); err != nil {
		return "", errors.New(status.Convert(err).Message())
	}
	return secret.GetValue(), nil
}

// Serve relays the calls on a connection whose first line has been read, until ctx ends.
func Serve(ctx context.Context, conn net.Conn, lease uint64, coordinator Coordinator, credentials S3Credentials) error {
	if _, err := io.WriteString(conn, "\n"); err != nil {
		return err
	}
	server := grpc.NewServer(grpc.MaxRecvMsgSize(maxMessage), grpc.UnknownServiceHandler(func(_ any, task grpc.ServerStream) error {
		if method, _ := grpc.MethodFromServerStream(task); method == credentialsMethod {
			return sendCredentials(task, credentials)
		}
		return relayCall(task, lease, coordinator)
	}))
	defer server.Stop()
	_ = server.Serve(&singleListener{conn: conn, done: ctx.Done()}) // ends with ctx
	return nil
}

func sendCredentials(task grpc.ServerStream, credentials S3Credentials) error {
	secret, err := credentials(task.Context())
	if err != nil {
		return err
	}
	return task.SendMsg(wrapperspb.String(secret))
}

// relayCall passes the messages of one call on. An empty message keeps all fields, as unknown ones.
func relayCall(task grpc.ServerStream, lease uint64, coordinator Coordinator) error {
	ctx := task.Context()
	method, _ := grpc.MethodFromServerStream(task)
	if !credential.CompanionMayCall(method) {
		return status.Errorf(codes.PermissionDenied, "a companion may not call %s", method)
	}
	conn, err := coordinator(ctx)
	if err != nil {
		return err
	}
	call, err := conn.NewStream(credential.WithCompanionLease(ctx, lease), &grpc.StreamDesc{ClientStreams: true, ServerStreams: true}, method)
	if err == nil {
		go func() {
			if err := copyMessages(task.RecvMsg, call.SendMsg); err == nil {
				_ = call.CloseSend() // RecvMsg returns all errors
			}
		}()
		err = copyMessages(call.RecvMsg, task.SendMsg)
	}
	if status.Code(err) == codes.Canceled {
		return status.Error(codes.Unavailable, "the worker has lost its connection to the coordinator")
	}
	return err
}

func copyMessages(receive, send func(any) error) error {
	for {
		m := new(emptypb.Empty)
		err := receive(m)
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err == nil {
			err = send(m)
		}
		if err != nil {
			return err
		}
	}
}

// singleListener yields one connection, and fails when done is closed.
type singleListener struct {
	conn     net.Conn
	accepted bool
	done     <-chan struct{}
}

func (l *singleListener) Accept() (net.Conn, error) {
	if l.accepted {
		<-l.done
		return nil, net.ErrClosed
	}
	l.accepted = true
	return l.conn, nil
}

func (l *singleListener) Close() error   { return nil }
func (l *singleListener) Addr() net.Addr { return l.conn.LocalAddr() }
