// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/volley-batch/volley/client"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// flipped are bits of a file: one, or the same one in all copies of what has it.
type flipped struct {
	path string
	bits []int64
}

// turn flips them, and flips them back the next time.
func (f flipped) turn(t *testing.T) {
	t.Helper()
	file, err := os.OpenFile(f.path, os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	for _, bit := range f.bits {
		var b [1]byte
		if _, err := file.ReadAt(b[:], bit/8); err != nil {
			t.Fatal(err)
		}
		b[0] ^= 1 << (bit % 8)
		if _, err := file.WriteAt(b[:], bit/8); err != nil {
			t.Fatal(err)
		}
	}
}

// TestDamagedMember flips a bit in each kind of file of a coordinator that is
// stopped, and starts it again: it is refused with the file and what to do, or it is
// mended, or the bit was not in use; doctor says the same of the directory. Nobody
// panics, and when the damaged one leads it answers what is true. `volley
// coordinator repair`, which the error names, has it filled by the others.
func TestDamagedMember(t *testing.T) {
	t.Parallel()
	size := sized[uint64](100, 500)
	seed := rand.Uint64()
	t.Logf("seed %d", seed)
	rng := rand.New(rand.NewPCG(seed, 0))
	// A snapshot every MiB: the files of each start are a 64th of what they would be.
	often := newerProgram(t)
	ctx, cancel := context.WithTimeout(context.Background(), 9*time.Minute)
	defer cancel()
	c := newThree(ctx, t, map[string]string{"c1": often, "c2": often, "c3": often}, nil)
	c.worker("w1", volley)

	content := bytes.Repeat([]byte("what the job reads\n"), 15_000) // too large for a pack, so its file has its name
	input := c.write("input.txt", string(content))
	sum := sha256.Sum256(content)
	r, err := c.admin.Submit(ctx, client.Submission{Files: []string{input}, Spec: &volleyv1.JobSpec{
		Name: "array", Command: []string{"grep", "-q", "reads", "input.txt"}, Resources: &volleyv1.Resources{CpuMilli: 500},
		Space:  &volleyv1.Space{Kind: &volleyv1.Space_Array{Array: size}},
		Inputs: []*volleyv1.Input{{Path: "input.txt", Digest: sum[:], Size: int64(len(content)), Mode: 0o600}},
	}})
	if err != nil {
		t.Fatal(err)
	}
	// What makes every coordinator cut a snapshot, with the last record in it.
	submit := func(what client.Submission) {
		t.Helper()
		for {
			_, err := c.admin.Submit(ctx, what)
			if err == nil {
				return
			}
			if client.Kind(err) != client.Unreachable || ctx.Err() != nil { // an election
				t.Fatalf("submit: %v", err)
			}
		}
	}
	for n := range 10 {
		submit(client.Submission{Key: fmt.Sprint("large-", n), Spec: &volleyv1.JobSpec{
			Name: "large", Command: []string{"true", strings.Repeat(fmt.Sprint(n), 7<<14)}, Resources: &volleyv1.Resources{CpuMilli: 1 << 30},
		}})
	}
	if j := c.waitJob(r.GetJobId()); j.GetCounts().GetSucceeded() != size {
		t.Fatalf("the array is %v", j)
	}
	c.until("all have a snapshot", func() bool {
		submit(client.Submission{Spec: &volleyv1.JobSpec{Name: "tick", Command: []string{"true"}, Resources: &volleyv1.Resources{CpuMilli: 1 << 30}}})
		n := 0
		for _, m := range c.members() {
			if m.GetSnapshotIndex() > 0 {
				n++
			}
		}
		return n == len(threeNames)
	})
	// true when the named one leads and answers with all that is recorded.
	answers := func(name string) {
		t.Helper()
		c.until(name+" leads", func() bool {
			if c.leader(3) == name {
				return true
			}
			if err := c.admin.TransferLeadership(ctx); err != nil {
				t.Log(err)
			}
			return false
		})
		c.eachOnce(r.GetJobId(), size)
	}
	member := "c3"
	if c.leader(3) == member {
		member = "c2"
	}
	file := func(name string) string { return filepath.Join(c.data(member), name) }
	newest := func(name string) string {
		t.Helper()
		found, err := filepath.Glob(file("journal/snapshots/*/" + name))
		if err != nil || len(found) == 0 {
			t.Fatalf("%s: %v, %v", name, found, err)
		}
		return slices.MaxFunc(found, func(a, b string) int { return cmp.Compare(recordOf(a), recordOf(b)) })
	}
	within := func(path string) flipped {
		t.Helper()
		info, err := os.Stat(path)
		if err != nil {
			t.Fatal(err)
		}
		return flipped{path, []int64{rng.Int64N(info.Size() * 8)}}
	}
	// behind flips a bit of what follows a text, wherever that is.
	behind := func(path, text string, length int64) flipped {
		t.Helper()
		b, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		f, bit := flipped{path: path}, rng.Int64N(length*8)
		for at := 0; ; {
			n := bytes.Index(b[at:], []byte(text))
			if n < 0 {
				break
			}
			at += n + len(text)
			f.bits = append(f.bits, int64(at)*8+bit)
		}
		if len(f.bits) == 0 {
			t.Fatalf("%s does not hold %q", path, text)
		}
		return f
	}
	// small has a record written that no snapshot stands for yet.
	small := func(text string) {
		t.Helper()
		submit(client.Submission{Spec: &volleyv1.JobSpec{
			Name: "small", Command: []string{"true", text}, Resources: &volleyv1.Resources{CpuMilli: 1 << 30},
		}})
	}
	for _, kind := range []struct {
		name  string
		times int
		pick  func() flipped
		// refused: no start is possible. mended: the start has the file fetched anew.
		// cut: the start cuts it off. repair: have the others fill it in the end.
		refused, mended, cut, repair bool
	}{
		{name: "snapshot data", times: 1, refused: true, pick: func() flipped { return within(newest("state.bin")) }},
		// One that is no JSON any more is passed over, where the log reaches back.
		{name: "snapshot meta.json", times: 1, pick: func() flipped { return within(newest("meta.json")) }},
		{name: "snapshot meta.crc", times: 1, refused: true, pick: func() flipped { return within(newest("meta.crc")) }},
		// Before the next kind, which may have all such records cut off: what is left of
		// them in pages that are free nobody reads.
		{name: "record that a snapshot stands for", times: 1, cut: true, pick: func() flipped {
			return behind(file("journal/raft.db"), strings.Repeat("9", 4000), 10)
		}},
		{name: "log", times: sized(1, 2), pick: func() flipped { return within(file("journal/raft.db")) }},
		{name: "stable store", times: 1, refused: true, pick: func() flipped { return behind(file("journal/raft.db"), "CurrentTerm", 8) }},
		{name: "FORMAT", times: 1, refused: true, pick: func() flipped { return within(file("journal/FORMAT")) }},
		{name: "blob", times: 1, mended: true, pick: func() flipped { return within(file(fmt.Sprintf("blobs/%x", sum))) }},
		{name: "newest record", times: 1, refused: true, repair: true, pick: func() flipped {
			return behind(file("journal/raft.db"), "the newest record", 4)
		}},
	} {
		for n := range kind.times {
			small("the newest record " + fmt.Sprint(kind.name, n))
			c.caughtUp(member)
			// One that has passed over its snapshot cuts another one.
			c.until(member+" has a snapshot", func() bool { return c.member(member).GetSnapshotIndex() > 0 })
			c.stop(member)
			bad := kind.pick()
			bad.turn(t)
			what := fmt.Sprintf("%s: bit %d of %s", kind.name, bad.bits[0], filepath.Base(bad.path))
			found := c.doctor(member)
			c.up(member)
			ended := false
			c.until("it serves or ends: "+what, func() bool {
				select {
				case <-c.running[member].done:
					ended = true
					return true
				default:
					return strings.Contains(c.running[member].log.String(), "coordinator serves")
				}
			})
			text := c.running[member].log.String()
			if strings.Contains(text, "panic") || strings.Contains(text, "goroutine ") {
				t.Fatalf("%s: %s", what, text)
			}
			if !ended {
				if kind.refused {
					t.Errorf("%s: it serves", what)
				}
				if (kind.mended || kind.cut) && len(found) == 0 {
					t.Errorf("%s: doctor has not found it", what)
				}
				if kind.cut && !strings.Contains(text, "dropped records up to a damaged one") {
					t.Errorf("%s: it was not cut off\n%s", what, text)
				}
				t.Logf("%s: it serves; doctor: %q", what, found)
				c.leader(3)
				if kind.mended {
					c.until("it is mended: "+what, func() bool {
						b, err := os.ReadFile(bad.path)
						return err == nil && sha256.Sum256(b) == sum
					})
				}
				continue
			}
			delete(c.running, member)
			t.Logf("%s: refused: %s", what, text[max(0, strings.Index(text, "volley:")):])
			if !strings.Contains(text, filepath.Join(c.data(member), "journal")) {
				t.Errorf("%s: the error does not name the file: %s", what, text)
			}
			if kind.name != "FORMAT" && !strings.Contains(text, "volley coordinator repair") {
				t.Errorf("%s: the error does not say what to do: %s", what, text)
			}
			if len(found) == 0 {
				t.Errorf("%s: doctor has not found it", what)
			}
			if !kind.repair {
				bad.turn(t) // as it was: nothing was done on a damaged directory
				c.up(member)
				c.leader(3)
				continue
			}
			c.must(member, "coordinator", "repair", "--data", c.data(member), "--join", c.others(member))
			c.up(member)
			c.leader(3)
			c.caughtUp(member)
		}
	}
	answers(member)
	for _, name := range threeNames {
		c.stop(name)
		c.sound(name)
	}
}

// member is what one coordinator says of itself.
func (c *three) member(name string) *volleyv1.Coordinator {
	c.t.Helper()
	for _, m := range c.members() {
		if m.GetId() == name {
			return m
		}
	}
	c.t.Fatalf("%s is no member", name)
	return nil
}

// caughtUp waits until a coordinator votes and has everything.
func (c *three) caughtUp(name string) {
	c.t.Helper()
	c.until(name+" has everything", func() bool {
		for _, m := range c.members() {
			if m.GetId() == name {
				return m.GetVoter() && m.GetLag() == 0 && m.GetUnreachable() == ""
			}
		}
		return false // it was removed to be taken in anew
	})
}

// recordOf is the record that a snapshot of this path stands for: snapshots/TERM-RECORD-TIME/file.
func recordOf(path string) (record uint64) {
	var term uint64
	_, _ = fmt.Sscanf(filepath.Base(filepath.Dir(path)), "%d-%d-", &term, &record)
	return record
}

// others are the addresses of the other coordinators.
func (c *three) others(name string) string {
	var list []string
	for _, n := range threeNames {
		if n != name {
			list = append(list, c.addrs[n])
		}
	}
	return strings.Join(list, ",")
}
