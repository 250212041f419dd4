// SPDX-License-Identifier: Apache-2.0

package doctor

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/volley-batch/volley/coordinator/blob"
	"github.com/volley-batch/volley/coordinator/journal"
	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/render"
)

const restoreRemedy = "keep a copy of the directory; in a cluster, `volley coordinator repair --data DIR` rebuilds it from the " +
	"other coordinators; on a standalone coordinator, restore the last `volley coordinator snapshot`"

const damagedBlobRemedy = "start the coordinator, or `volley dev` for a .volley: it removes what is damaged. A cluster fetches it " +
	"from another coordinator; otherwise run the job again, which stores or makes it anew"

// deniedRemedy is for files that may be sound, but that this process may not read.
const deniedRemedy = "run this as the user of the server, or as root"

// checkCoordinatorDir checks the directory of a coordinator.
func checkCoordinatorDir(ctx context.Context, r *Report, dir string) {
	checkJournal(r, filepath.Join(dir, "journal"))
	checkBlobs(ctx, r, filepath.Join(dir, "blobs"), damagedBlobRemedy)
	checkSyncLatency(r, dir)
}

func checkJournal(r *Report, dir string) {
	pid, used, err := journal.Holder(dir)
	if err != nil {
		r.fail("lock", dir, "run this as the user of the coordinator", "%v", err)
		return
	}
	if used {
		r.ok("lock", dir, "process %s has it open", pid)
		list, err := journal.Snapshots(dir)
		if errors.Is(err, fs.ErrPermission) {
			r.fail("journal", dir, deniedRemedy, "%v", err)
			return
		}
		if err != nil {
			r.fail("journal", dir, restoreRemedy, "%v", err)
			return
		}
		r.ok("journal", dir, "not read while in use; the coordinator verified it at its start")
		checkSnapshots(r, dir, list)
		return
	}
	r.ok("lock", dir, "no process has it open")
	v, err := journal.Verify(dir)
	switch {
	case errors.Is(err, journal.ErrCorrupt):
		r.fail("journal", dir, restoreRemedy, "%v", err)
	case errors.Is(err, fs.ErrPermission):
		r.fail("journal", dir, "run this as the user of the coordinator", "%v", err)
	case err != nil:
		r.fail("journal", dir, "check dmesg for disk errors; then run doctor again", "%v", err)
	case v.Node == "":
		r.warn("journal", finding.DataDirectoryEmpty.NewWithRemedy(dir, "it has no acknowledged record", "start the coordinator: it starts empty"))
	case v.Damaged != nil:
		r.warn("journal", finding.DataDirectoryDamaged.NewWithRemedy(dir, fmt.Sprintf("%v; the snapshot at record %d covers it", v.Damaged, v.Snapshots[0].Index),
			"start the coordinator, which truncates it; and check dmesg for disk errors"))
	case v.First == 0:
		r.ok("journal", dir, "the log of node %q is empty", v.Node)
	default:
		r.ok("journal", dir, "records %d to %d of node %q, %s, all checksums match", v.First, v.Last, v.Node, render.Bytes(v.Bytes))
	}
	checkSnapshots(r, dir, v.Snapshots)
}

// checkSnapshots reads the newest snapshot as a start would.
func checkSnapshots(r *Report, dir string, list []journal.VerifiedSnapshot) {
	if len(list) == 0 {
		r.ok("snapshot", dir, "there is none yet")
		return
	}
	for n, s := range list {
		switch {
		case errors.Is(s.Err, fs.ErrPermission):
			r.fail("snapshot", dir, deniedRemedy, "%s: %v", s.ID, s.Err)
		case s.Err != nil && n == 0:
			r.fail("snapshot", dir, restoreRemedy, "%s: %v", s.ID, s.Err)
		case s.Err != nil:
			r.warn("snapshot", finding.DataDirectoryDamaged.NewWithRemedy(dir, fmt.Sprintf("the older one %s: %v", s.ID, s.Err),
				"no action needed: the next snapshot replaces it"))
		case n == 0:
			readSnapshot(r, dir, s)
		}
	}
}

func readSnapshot(r *Report, dir string, s journal.VerifiedSnapshot) {
	f, err := journal.OpenSnapshot(dir, s.ID)
	if errors.Is(err, fs.ErrNotExist) {
		r.ok("snapshot", dir, "%s was replaced meanwhile", s.ID)
		return
	}
	if err == nil {
		var st *state.State
		st, err = state.Read(f)
		if cerr := f.Close(); err == nil {
			err = cerr
		}
		if err == nil {
			r.ok("snapshot", dir, "%s holds %s and %s, up to record %d", s.ID,
				render.Plural(st.Jobs(), "job"), render.Plural(len(st.Workers()), "node"), s.Index)
			return
		}
	}
	r.fail("snapshot", dir, restoreRemedy+"; or start the version of volley that wrote it", "%s: %v", s.ID, err)
}

// maxNamed bounds how many files of one kind a report names.
const maxNamed = 5

// checkBlobs hashes the files that are named by their digest, and the blobs in packs.
func checkBlobs(ctx context.Context, r *Report, dir, remedy string) {
	entries, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		r.ok("blobs", dir, "there are none")
		return
	}
	if err != nil {
		r.fail("blobs", dir, "run this as the user of the server", "%v", err)
		return
	}
	good, bad, denied, size := 0, 0, 0, int64(0)
	for _, e := range entries {
		if ctx.Err() != nil {
			r.warn("blobs", finding.CheckIncomplete.NewWithRemedy(dir, fmt.Sprintf("interrupted after %d of them", good+bad+denied), "run doctor again"))
			return
		}
		path := filepath.Join(dir, e.Name())
		found, err := checkBlobFile(path)
		switch {
		case errors.Is(err, fs.ErrNotExist): // deleted meanwhile
		case errors.Is(err, fs.ErrPermission):
			denied++
		case err != nil:
			bad++
			failBlob(r, bad, path, "check dmesg for disk errors", err.Error())
		}
		for _, what := range found.damage {
			bad++
			failBlob(r, bad, path, remedy, what)
		}
		good += found.sound
		size += found.bytes
	}
	if denied > 0 {
		r.fail("blobs", dir, deniedRemedy, "%d of %d blobs are not checked: permission denied", denied, good+bad+denied)
	}
	switch {
	case bad > maxNamed:
		r.fail("blobs", dir, remedy, "%d of %d blobs are damaged", bad, good+bad+denied)
	case bad == 0 && denied == 0:
		r.ok("blobs", dir, "%s, %s, all digests match", render.Plural(good, "blob"), render.Bytes(size))
	}
}

// checkedBlobs counts the sound blobs of a file, and describes each damage.
type checkedBlobs struct {
	sound  int
	bytes  int64
	damage []string
}

func checkBlobFile(path string) (checkedBlobs, error) {
	if strings.HasPrefix(filepath.Base(path), blob.PackPrefix) {
		return checkPack(path)
	}
	name, _, _ := strings.Cut(filepath.Base(path), "-") // a worker's blobs have the file mode as a suffix
	want, notHex := hex.DecodeString(name)
	if isDigest := notHex == nil && len(want) == sha256.Size; !isDigest {
		return checkedBlobs{}, nil // half-stored, or an unpacked environment
	}
	sum, size, err := digest(path)
	if err != nil {
		return checkedBlobs{}, err
	}
	if string(sum) != string(want) {
		return checkedBlobs{damage: []string{"its content does not match the digest in its name"}}, nil
	}
	return checkedBlobs{sound: 1, bytes: size}, nil
}

func checkPack(path string) (checkedBlobs, error) {
	report, err := blob.CheckPack(path)
	found := checkedBlobs{sound: report.Sound, bytes: report.Bytes}
	if report.HasDamagedIndex {
		found.damage = append(found.damage, fmt.Sprintf("the index of this pack is damaged; %s can be saved", render.Plural(report.Sound, "blob")))
	}
	for _, digest := range report.Damaged {
		found.damage = append(found.damage, fmt.Sprintf("a blob in this pack does not match the digest %x", digest))
	}
	return found, err
}

func failBlob(r *Report, n int, path, remedy, what string) {
	if n <= maxNamed {
		r.fail("blobs", path, remedy, "%s", what)
	}
}

func digest(path string) (sum []byte, size int64, err error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, 0, err
	}
	defer f.Close()
	h := sha256.New()
	size, err = io.Copy(h, f)
	return h.Sum(nil), size, err
}
