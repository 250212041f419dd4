// SPDX-License-Identifier: Apache-2.0

package peer

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/netip"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/volley-batch/volley/internal/cluster/pki"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

var testArchive = bytes.Repeat([]byte("an image "), 200_000)

func exportTestImage(_ context.Context, id string, w io.Writer) error {
	if id == "missing" {
		return ErrNoImage
	}
	_, err := w.Write(testArchive)
	for err == nil && id == "endless" {
		_, err = w.Write(testArchive)
	}
	if id == "broken" {
		return errors.New("the disk has failed")
	}
	return err
}

// newImageServer has no certificate if ca is nil.
func newImageServer(t *testing.T, ca *pki.CA, role pki.Role, name string) *Server {
	t.Helper()
	cfg := Config{Bind: netip.MustParseAddrPort("127.0.0.1:0"), ExportImage: exportTestImage, Logger: slog.New(slog.DiscardHandler)}
	var err error
	if ca != nil {
		cfg.Identity = identity(t, ca, role, name)
	} else {
		cfg.SocketDir, err = os.MkdirTemp("", "peer") //nolint:usetesting // the path of a socket must be short
		must(t, err)
		t.Cleanup(func() { _ = os.RemoveAll(cfg.SocketDir) })
	}
	s, err := Listen(cfg)
	must(t, err)
	t.Cleanup(s.Close)
	s.SetRevoked(&volleyv1.Revocations{}, true)
	return s
}

func TestCopyImage(t *testing.T) {
	t.Parallel()
	ca, err := pki.CreateCA(t.TempDir(), pki.NewClusterID())
	must(t, err)
	a, b, user := newImageServer(t, ca, pki.Worker, "a"), newImageServer(t, ca, pki.Worker, "b"), newImageServer(t, ca, pki.Admin, "ada")
	local := newImageServer(t, nil, "", "")
	for name, tt := range map[string]struct {
		to, from         *Server
		worker, id, want string
	}{
		"with certificates":  {a, b, "b", "id", ""},
		"on one machine":     {local, local, "b", "id", ""},
		"not there":          {a, b, "b", "missing", "b: it does not have the image"},
		"the source fails":   {a, b, "b", "broken", "the disk has failed"},
		"another worker":     {a, b, "c", "id", "is not worker/c"},
		"a user":             {user, b, "b", "id", "b: "},
		"one of each kind":   {local, b, "b", "id", "cannot call worker b"},
		"without any server": {nil, b, "b", "id", "cannot call worker b"},
	} {
		var got []byte
		r, err := tt.to.CopyImage(t.Context(), &volleyv1.ImageSource{Id: tt.id, Worker: tt.worker, PeerAddr: tt.from.Addr()})
		if err == nil {
			got, err = io.ReadAll(r)
			must(t, r.Close())
		}
		if tt.want == "" && (err != nil || !bytes.Equal(got, testArchive)) || !strings.Contains(fmt.Sprint(err), tt.want) {
			t.Errorf("%s: %d bytes and %v, want %q", name, len(got), err, tt.want)
		}
	}
}

// TestRevocationEndsCopy: whichever of the two workers learns that the other is revoked.
func TestRevocationEndsCopy(t *testing.T) {
	t.Parallel()
	ca, err := pki.CreateCA(t.TempDir(), pki.NewClusterID())
	must(t, err)
	for told, revoked := range map[string]string{"a": "b", "b": "a"} {
		servers := map[string]*Server{"a": newImageServer(t, ca, pki.Worker, "a"), "b": newImageServer(t, ca, pki.Worker, "b")}
		r, err := servers["a"].CopyImage(t.Context(), &volleyv1.ImageSource{Id: "endless", Worker: "b", PeerAddr: servers["b"].Addr()})
		must(t, err)
		_, err = r.Read(make([]byte, 1))
		must(t, err)
		servers[told].SetRevoked(&volleyv1.Revocations{Names: []*volleyv1.RevokedName{{Name: revoked, AtMs: time.Now().Add(time.Hour).UnixMilli()}}}, false)
		if _, err := io.Copy(io.Discard, r); !strings.Contains(fmt.Sprint(err), "worker/"+revoked+" was revoked") {
			t.Errorf("%s was told: %v", told, err)
		}
		must(t, r.Close())
	}
}
