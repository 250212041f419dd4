// SPDX-License-Identifier: Apache-2.0

package coordinator

import (
	"crypto/tls"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"time"
)

// certificateFiles is a TLS certificate that somebody else renews on the disk.
type certificateFiles struct {
	certPath, keyPath string
	log               *slog.Logger

	mu     sync.Mutex
	cert   *tls.Certificate
	readAt time.Time
}

const rereadCertificate = time.Minute

// getCertificate is tls.Config.GetCertificate. It fails only if the files have never been read.
func (c *certificateFiles) getCertificate(*tls.ClientHelloInfo) (*tls.Certificate, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.cert != nil && time.Since(c.readAt) < rereadCertificate {
		return c.cert, nil
	}
	c.readAt = time.Now()
	switch cert, err := tls.LoadX509KeyPair(c.certPath, c.keyPath); {
	case err == nil:
		c.cert = &cert
	case c.cert == nil:
		return nil, fmt.Errorf("read the certificate %q with the key %q: %w", c.certPath, c.keyPath, err)
	default:
		c.log.Warn("the certificate for HTTP cannot be read again; the previous one stays", "error", err)
	}
	return c.cert, nil
}

// certifiedHost returns host if the certificate is valid for it, or else a name for which it is.
func (c *certificateFiles) certifiedHost(host string) string {
	if cert, err := c.getCertificate(nil); err == nil && cert.Leaf != nil && cert.Leaf.VerifyHostname(host) != nil {
		for _, name := range cert.Leaf.DNSNames {
			if !strings.HasPrefix(name, "*") {
				return name
			}
		}
	}
	return host
}
