// SPDX-License-Identifier: Apache-2.0

package main

import (
	"crypto/tls"
	"net"

	"github.com/spf13/pflag"
)

// httpOptions are the flags of a coordinator's HTTP server.
type httpOptions struct{ addr, cert, key string }

func (o *httpOptions) register(f *pflag.FlagSet) {
	f.StringVar(&o.addr, "http", metricsOff, "`address` of the AWS Batch endpoint, and of the metrics for Prometheus (GET /metrics, without a login), as in 127.0.0.1:7481, or off")
	f.StringVar(&o.cert, "http-cert", "", "PEM `file` of a certificate, to serve --http with TLS")
	f.StringVar(&o.key, "http-key", "", "PEM `file` of the key of --http-cert")
}

// check validates the flags, and leaves addr empty if there is no server.
func (o *httpOptions) check() error {
	if o.addr == metricsOff {
		o.addr = ""
	}
	if _, _, err := net.SplitHostPort(o.addr); o.addr != "" && err != nil {
		return usagef("--http %q: want HOST:PORT, :PORT or off", o.addr)
	}
	if o.cert == "" && o.key == "" {
		return nil
	}
	if o.addr == "" || o.cert == "" || o.key == "" {
		return usagef("--http, --http-cert and --http-key go together for TLS: give all three")
	}
	if _, err := tls.LoadX509KeyPair(o.cert, o.key); err != nil {
		return usagef("--http-cert %s, --http-key %s: %w", o.cert, o.key, err)
	}
	return nil
}
