// SPDX-License-Identifier: Apache-2.0

package inputdiff

import (
	"bytes"
	"slices"
	"strconv"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"
	"pgregory.net/rapid"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

var names = []string{"../up", "a", "b/c", "b/d/e", "b/d/f", "g/h", "i"}

// drawInputs returns some of the names in any order. Each is the message of like, a copy of it, or a new one.
func drawInputs(t *rapid.T, like []*volleyv1.Input) (inputs []*volleyv1.Input) {
	order := names
	if rapid.Bool().Draw(t, "shuffled") {
		order = rapid.Permutation(names).Draw(t, "order")
	}
	for _, name := range order {
		in := find(like, name)
		switch rapid.IntRange(0, 5).Draw(t, "change") {
		case 0:
			in = nil
		case 1:
			in = proto.CloneOf(in)
		case 2, 3:
			in = &volleyv1.Input{Path: name, Digest: []byte{rapid.ByteMax(1).Draw(t, "digest")}, ModifiedMs: rapid.Int64().Draw(t, "time")}
			in.Role = rapid.SampledFrom([]volleyv1.InputRole{volleyv1.InputRole_INPUT_ROLE_GUESSED, volleyv1.InputRole_INPUT_ROLE_EXTRA}).Draw(t, "role")
		}
		if in != nil {
			inputs = append(inputs, in)
		}
	}
	return inputs
}

func find(inputs []*volleyv1.Input, name string) *volleyv1.Input {
	if i := slices.IndexFunc(inputs, func(in *volleyv1.Input) bool { return in.GetPath() == name }); i >= 0 {
		return inputs[i]
	}
	return nil
}

func TestCompareAgreesWithAPlainSearch(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		now := drawInputs(t, nil)
		earlier := drawInputs(t, now)
		other := drawInputs(t, now)
		x := NewIndex(now)
		d := x.Compare(earlier)
		var want []Change
		for _, name := range names {
			is := find(now, name)
			was := find(earlier, name)
			if !bytes.Equal(is.GetDigest(), was.GetDigest()) || is.GetRole() != was.GetRole() {
				want = append(want, Change{name, is, was})
			}
			if got := d.Find(name); got.Is != is || !bytes.Equal(got.Was.GetDigest(), was.GetDigest()) {
				t.Errorf("found %v, want %v and %v", got, is, was)
			}
		}
		if !slices.Equal(d.Changes, want) {
			t.Errorf("changes %v, want %v", d.Changes, want)
		}
		for _, folder := range []string{"..", "b", "b/d", "g", "a"} {
			isBelow := func(in *volleyv1.Input) bool { return strings.HasPrefix(in.GetPath(), folder+"/") }
			if want := slices.ContainsFunc(now, isBelow) && slices.ContainsFunc(earlier, isBelow); d.SharesFolder(folder) != want {
				t.Errorf("shares %s: %t", folder, !want)
			}
		}
		identify := func(inputs []*volleyv1.Input) sharding.ID {
			return sharding.JobIdentity(&volleyv1.JobSpec{Inputs: inputs})
		}
		for _, inputs := range [][]*volleyv1.Input{other, now} {
			if want := identify(inputs) == identify(earlier); (x.Compare(inputs).Identity() == d.Identity()) != want {
				t.Errorf("equal identities of %v and %v: %t", inputs, earlier, !want)
			}
		}
	})
}

func TestEachPositionOfALongList(t *testing.T) {
	t.Parallel()
	var now []*volleyv1.Input
	for i := range 100 {
		now = append(now, &volleyv1.Input{Path: strconv.Itoa(i)})
	}
	for i, in := range now {
		earlier := slices.Clone(now)
		earlier[i] = &volleyv1.Input{Path: in.GetPath(), Size: 1}
		if got := NewIndex(now).Compare(earlier).Changes; !slices.Equal(got, []Change{{in.GetPath(), in, earlier[i]}}) {
			t.Errorf("after an edit of %d: %v", i, got)
		}
	}
}

func TestASharedListIsComparedOnce(t *testing.T) {
	t.Parallel()
	now := []*volleyv1.Input{{Path: "a"}, {Path: "b"}}
	earlier := []*volleyv1.Input{now[0], {Path: "c"}}
	x := NewIndex(now)
	if first := x.Compare(earlier); first != x.Compare(earlier) {
		t.Error("the list was compared again")
	}
	if got := x.Compare(now[:1]).Changes; len(got) != 1 {
		t.Errorf("the beginning of the list has the changes %v", got)
	}
}
