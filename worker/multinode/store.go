// SPDX-License-Identifier: Apache-2.0

package multinode

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/internal/sys/atomicfile"
	"github.com/volley-batch/volley/internal/text/lazyregexp"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// Store is a directory with what the next agent needs to adopt running ranks. The file LEASE holds the
// grant and the start, as a ConnectResponse; LEASE.RANK exists while that rank runs programs on other
// nodes. Nothing is synced: the files are useful only while the ranks run.
type Store struct{ Dir string }

func (s Store) startPath(lease uint64) string { return filepath.Join(s.Dir, number(lease)) }

func (s Store) shellsPath(lease, rank uint64) string {
	return fmt.Sprintf("%s.%d", s.startPath(lease), rank)
}

// Save keeps the start of a lease's ranks.
func (s Store) Save(job, lease uint64, l *Layout, start *volleyv1.GangStart) error {
	b, err := proto.Marshal(&volleyv1.ConnectResponse{
		Grants:     []*volleyv1.Grant{{LeaseId: lease, Job: job, Attempt: l.Attempt, Gang: &volleyv1.Gang{Nodes: l.Nodes, Numbers: l.NodesHere}}},
		GangStarts: []*volleyv1.GangStart{start},
	})
	if err != nil {
		return err
	}
	if err := os.MkdirAll(s.Dir, 0o700); err != nil {
		return err
	}
	return atomicfile.WriteNoSync(s.startPath(lease), b, 0o600)
}

// Load returns what Save has kept.
func (s Store) Load(lease uint64) (*volleyv1.Grant, *volleyv1.GangStart, error) {
	b, err := os.ReadFile(s.startPath(lease))
	if err != nil {
		return nil, nil, err
	}
	m := &volleyv1.ConnectResponse{}
	if err := proto.Unmarshal(b, m); err != nil {
		return nil, nil, err
	}
	if len(m.GetGrants()) != 1 || len(m.GetGangStarts()) != 1 || m.GetGrants()[0].GetLeaseId() != lease {
		return nil, nil, errors.New("the file is damaged")
	}
	return m.GetGrants()[0], m.GetGangStarts()[0], nil
}

// SetRemoteShells notes whether a rank runs programs on other nodes.
func (s Store) SetRemoteShells(lease, rank uint64, running bool) error {
	if running {
		return os.WriteFile(s.shellsPath(lease, rank), nil, 0o600)
	}
	return removeIfThere(s.shellsPath(lease, rank))
}

// HasRemoteShells returns what SetRemoteShells has noted.
func (s Store) HasRemoteShells(lease, rank uint64) bool {
	_, err := os.Stat(s.shellsPath(lease, rank))
	return err == nil
}

// storeFileRE matches the names from startPath and shellsPath.
var storeFileRE = lazyregexp.New(`^\d+(\.\d+)?$`)

// RemoveLeases removes the files of the leases for which unneeded returns true. Unfinished files count as lease 0.
func (s Store) RemoveLeases(unneeded func(lease uint64) bool) error {
	entries, err := os.ReadDir(s.Dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	for _, e := range entries {
		if !storeFileRE.MatchString(e.Name()) && !atomicfile.IsTemporary(e.Name()) {
			continue
		}
		name, _, _ := strings.Cut(e.Name(), ".")
		if lease, _ := strconv.ParseUint(name, 10, 64); unneeded(lease) {
			err = errors.Join(err, removeIfThere(filepath.Join(s.Dir, e.Name())))
		}
	}
	return err
}

func removeIfThere(path string) error {
	if err := os.Remove(path); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}
