// SPDX-License-Identifier: Apache-2.0

package s3store

import (
	"cmp"
	"context"
	"crypto/x509"
	"net"
	"net/http"
	"time"

	awshttp "github.com/aws/aws-sdk-go-v2/aws/transport/http"
)

// defaultStall is longer than a loaded server needs to answer, and short beside the two
// minutes that a spot machine has left when its checkpoint is written.
const defaultStall = 20 * time.Second

// idleConns is how many connections are kept for the next requests. With the SDK's ten,
// more transfers at once would shake hands for each object.
const idleConns = 64

// stallConn times out when no bytes move in either direction. A timeout for the whole request would depend
// on bandwidth, and the SDK's read timeout also runs during an upload and would abort long ones.
type stallConn struct {
	net.Conn
	stall time.Duration
}

func (c stallConn) Read(p []byte) (int, error) {
	if err := c.SetDeadline(time.Now().Add(c.stall)); err != nil {
		return 0, err
	}
	return c.Conn.Read(p)
}

func (c stallConn) Write(p []byte) (int, error) {
	if err := c.SetDeadline(time.Now().Add(c.stall)); err != nil {
		return 0, err
	}
	return c.Conn.Write(p)
}

// newHTTPClient returns the SDK's client with connections that time out on a stall. It trusts moreCAs, in PEM,
// beside those of the system.
func newHTTPClient(stall time.Duration, moreCAs []byte) *awshttp.BuildableClient {
	if stall == 0 {
		stall = defaultStall
	}
	return awshttp.NewBuildableClient().WithReadTimeout(0).WithTransportOptions(func(t *http.Transport) {
		dialer := &net.Dialer{Timeout: min(stall, 10*time.Second), KeepAlive: 15 * time.Second}
		if len(moreCAs) > 0 {
			system, _ := x509.SystemCertPool() // nil if there is none
			t.TLSClientConfig.RootCAs = cmp.Or(system, x509.NewCertPool())
			t.TLSClientConfig.RootCAs.AppendCertsFromPEM(moreCAs)
		}
		t.MaxIdleConnsPerHost = idleConns
		t.ReadBufferSize = 32 << 10 // a small object comes with its header, in one read and then one write
		t.DialContext = func(ctx context.Context, network, addr string) (net.Conn, error) {
			c, err := dialer.DialContext(ctx, network, addr)
			if err != nil {
				return nil, err
			}
			return stallConn{c, stall}, nil
		}
	})
}
