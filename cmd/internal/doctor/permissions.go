// SPDX-License-Identifier: Apache-2.0

package doctor

import (
	"context"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/render"
	"github.com/volley-batch/volley/sharding"
)

// checkPermissions checks the owners and modes of all files in the directory.
func checkPermissions(ctx context.Context, r *Report, dir string) {
	root, err := os.Stat(dir)
	if err != nil {
		r.fail("files", dir, "run this as the user of the server", "%v", err)
		return
	}
	uid, known := owner(root)
	if me := os.Geteuid(); known && me != 0 && me != uid {
		r.warn("files", finding.CheckIncomplete.NewWithRemedy(dir, fmt.Sprintf("it belongs to user %d, this is user %d: unreadable files are not checked", uid, me),
			deniedRemedy))
	}
	found := len(*r)
	foreign, open, all := 0, 0, 0
	err = filepath.WalkDir(dir, func(path string, e fs.DirEntry, err error) error {
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if errors.Is(err, fs.ErrNotExist) {
			return nil // gone meanwhile
		}
		if err != nil {
			r.fail("files", path, "run this as the user of the server, or chown the file to that user", "%v", err)
			return fs.SkipDir
		}
		if e.IsDir() && isTaskDir(dir, path) {
			return fs.SkipDir
		}
		info, err := e.Info()
		if err != nil || info.Mode().Type()&fs.ModeSymlink != 0 {
			return nil
		}
		if isLinkedProgram(dir, path, info) {
			return nil
		}
		all++
		if id, ok := owner(info); ok && known && id != uid {
			if foreign++; foreign <= maxNamed {
				r.fail("files", path, "chown it to the user of the server", "it belongs to user %d, the directory to %d", id, uid)
			}
		}
		if info.Mode().Perm()&0o022 != 0 && info.Mode().Type()&fs.ModeSocket == 0 {
			if open++; open <= maxNamed {
				r.fail("files", path, "chmod go-w", "others may write to it (mode %04o)", info.Mode().Perm())
			}
		}
		if !e.IsDir() && isSecretFile(path) {
			if info.Mode().Perm()&0o077 != 0 {
				r.fail("files", path, "chmod 600; the secret may have leaked: replace it", "it holds a secret and others may read it (mode %04o)", info.Mode().Perm())
			}
			checkCertificates(r, path)
		}
		return nil
	})
	switch {
	case err != nil:
		r.warn("files", finding.CheckIncomplete.NewWithRemedy(dir, err.Error(), "run doctor again"))
	case foreign > maxNamed || open > maxNamed:
		r.fail("files", dir, ownershipRemedy(dir, uid), "%d files belong to other users, %d are writable by others", foreign, open)
	case !r.failedSince(found):
		r.ok("files", dir, "%s of user %d, nobody else may write", render.Plural(all, "file"), uid)
	}
}

// isLinkedProgram reports whether the file is the worker's hard link to the installed volley. Its owner and
// mode are those of that program, and must not be changed through the link.
func isLinkedProgram(dir, path string, info fs.FileInfo) bool {
	st, ok := info.Sys().(*syscall.Stat_t)
	return ok && st.Nlink > 1 && (path == filepath.Join(dir, "bin/volley") || path == filepath.Join(dir, "worker/bin/volley"))
}

// ownershipRemedy returns a command that gives dir to its user alone. Unlike chown -R it spares files with
// other names: see isLinkedProgram.
func ownershipRemedy(dir string, uid int) string {
	if !filepath.IsAbs(dir) {
		dir = "./" + dir // find reads -name as an option
	}
	return fmt.Sprintf(`sudo find -H %s ! -type l \( -type d -o -links 1 \) -exec chown -h %d {} + -exec chmod go-w {} +`, sharding.ShellQuote(dir), uid)
}

// isTaskDir reports whether tasks write there, possibly as other users.
func isTaskDir(dir, path string) bool {
	rel, err := filepath.Rel(dir, path)
	if err != nil {
		return false
	}
	rel = strings.TrimPrefix(filepath.ToSlash(rel), "worker/")
	// The two parents are checked themselves, because their modes shield what is open below them.
	parent := filepath.Dir(rel)
	isOfImage := parent == "containers" || strings.HasPrefix(parent, "volley-probe-") // see sandbox.ProbeImages
	return isOfImage || slices.Contains([]string{"work", "sock", "tmp", "scratch"}, rel)
}

func owner(info os.FileInfo) (uid int, ok bool) {
	st, ok := info.Sys().(*syscall.Stat_t)
	if !ok {
		return 0, false
	}
	return int(st.Uid), true
}

// isSecretFile reports whether a file holds a key or token.
func isSecretFile(path string) bool {
	switch filepath.Base(path) {
	case "endpoint.json", "identity.pem", "authority.pem", "keyring.json":
		return true
	}
	return strings.HasSuffix(path, ".key")
}

// checkCertificates checks the validity of the certificates in a file.
func checkCertificates(r *Report, path string) {
	b, err := os.ReadFile(path)
	if err != nil {
		return // reported by the caller
	}
	now := time.Now()
	for len(b) > 0 {
		var block *pem.Block
		if block, b = pem.Decode(b); block == nil {
			return
		}
		if block.Type != "CERTIFICATE" {
			continue
		}
		c, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			r.fail("certificate", path, "make a new one: let the server join again with a new token", "unreadable: %v", err)
			continue
		}
		life, left := c.NotAfter.Sub(c.NotBefore), c.NotAfter.Sub(now)
		name := c.Subject.CommonName
		if len(c.URIs) > 0 {
			name = c.URIs[0].String()
		}
		switch {
		case left <= 0:
			r.fail("certificate", path, "check the clock, and start the server, which renews it; a worker needs a new token after 28 days", "%s has expired at %s", name, c.NotAfter.Format(time.RFC3339))
		case now.Before(c.NotBefore):
			r.fail("certificate", path, "set the clock of this machine", "%s is not valid until %s", name, c.NotBefore.Format(time.RFC3339))
		case left < life/4:
			r.warn("certificate", finding.CertificateExpiring.New(path, fmt.Sprintf("%s expires in %s", name, render.Duration(left.Truncate(time.Second)))))
		default:
			r.ok("certificate", path, "%s is valid for %s more", name, render.Duration(left.Truncate(time.Second)))
		}
	}
}
