// SPDX-License-Identifier: Apache-2.0

package sharding

import (
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestPlaceUseOf(t *testing.T) {
	t.Parallel()
	array := &volleyv1.Space{Kind: &volleyv1.Space_Array{Array: 4}}
	for _, tt := range []struct {
		spec *volleyv1.JobSpec
		want *volleyv1.PlaceUse
	}{
		{&volleyv1.JobSpec{Run: "train --lr {lr}"}, &volleyv1.PlaceUse{}},
		{&volleyv1.JobSpec{Run: "echo {{index}} ${size} {indexes}"}, &volleyv1.PlaceUse{}},
		{&volleyv1.JobSpec{Run: "echo part {index} of {size}"}, &volleyv1.PlaceUse{Index: true, Size: true}},
		{&volleyv1.JobSpec{Run: "#!/usr/bin/env python3\nprint(f'{size} {index}')"}, &volleyv1.PlaceUse{}}, // braces are Python's
		{&volleyv1.JobSpec{Run: "#!/usr/bin/env python3\nprint(os.environ['VOLLEY_INDEX'])"}, &volleyv1.PlaceUse{Index: true}},
		{&volleyv1.JobSpec{Run: "#!/bin/bash\necho {size}"}, &volleyv1.PlaceUse{Size: true}},
		{&volleyv1.JobSpec{Command: []string{"cut", "--from={first}"}}, &volleyv1.PlaceUse{First: true}},
		{&volleyv1.JobSpec{Run: "a", Env: []*volleyv1.EnvVar{{Name: "WORLD", Value: "{size}"}}}, &volleyv1.PlaceUse{Size: true}},
		{&volleyv1.JobSpec{Run: `split "$VOLLEY_INDEX"`}, &volleyv1.PlaceUse{Index: true}},
		{&volleyv1.JobSpec{Run: `echo $AWS_BATCH_JOB_ARRAY_SIZE`}, &volleyv1.PlaceUse{Size: true}},
		{&volleyv1.JobSpec{Command: []string{"python3", "-c", `import os; print(os.environ["VOLLEY_" + "INDEX"])`}}, &volleyv1.PlaceUse{Index: true, Size: true}},
		{&volleyv1.JobSpec{Command: []string{"sim"}, PlaceUse: &volleyv1.PlaceUse{Index: true}}, &volleyv1.PlaceUse{Index: true}},
		{&volleyv1.JobSpec{Run: "seed {index}", Space: array}, &volleyv1.PlaceUse{Index: true}},
		// Who reads the index is not known, and may read the size.
		{&volleyv1.JobSpec{Run: "installed-program", Space: array}, &volleyv1.PlaceUse{Size: true}},
	} {
		if got := PlaceUseOf(tt.spec); !proto.Equal(got, tt.want) {
			t.Errorf("%v: %v, want %v", tt.spec, got, tt.want)
		}
	}
}

// TestPlaceScanner: a name is found wherever a file is cut into pieces.
func TestPlaceScanner(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]*volleyv1.PlaceUse{
		strings.Repeat("x", 100) + "VOLLEY_INDEX":                {Index: true},
		`os.getenv("AWS_BATCH_JOB_ARRAY_SIZE")`:                  {Size: true},
		"VOLLEY_INDEXES VOLLEY_SIZED VOLLEY_PARAMS":              {Params: true},
		"$VOLLEY_JOB_NAME $VOLLEY_JOB_ID":                        {JobName: true},
		"f\"VOLLEY_{name}\"":                                     {Index: true, Size: true, Params: true},
		"\x7fELF\x00\x00 no such jobVOLLEY_INDEXbad file":        {Index: true}, // Go and Rust put no end behind a text
		"\x7fELF\x00\x00VOLLEY_PARAMSVOLLEY_SIZE":                {Size: true, Params: true},
		"\x7fELF\x00\x00VOLLEY_INDEX" + strings.Repeat("x", 100): {Index: true},
		"\x7fELF\x00\x00VOLLEY_no such file":                     {Index: true, Size: true, Params: true},
		"":                                                       {},
	} {
		for size := 1; size <= len(text)+1; size++ {
			var s PlaceScanner
			for rest := text; rest != ""; {
				n := min(size, len(rest))
				if got, err := s.Write([]byte(rest[:n])); got != n || err != nil {
					t.Fatal(got, err)
				}
				rest = rest[n:]
			}
			got := &volleyv1.PlaceUse{}
			s.AddTo(got)
			if !proto.Equal(got, want) {
				t.Errorf("%q in pieces of %d: %v, want %v", text, size, got, want)
			}
		}
	}
}

func TestIdentityAtPlace(t *testing.T) {
	t.Parallel()
	id := JobIdentity(&volleyv1.JobSpec{Run: "a"})
	if got := id.At(&volleyv1.PlaceUse{}, Place{1, 2, 3}); got != id {
		t.Errorf("%v, want that of a task which does not know its place, %v", got, id)
	}
	seen := map[ID]string{}
	for name, got := range map[string]ID{
		"index 1":         id.At(&volleyv1.PlaceUse{Index: true}, Place{Index: 1, Size: 9}),
		"index 2":         id.At(&volleyv1.PlaceUse{Index: true}, Place{Index: 2, Size: 9}),
		"size 1":          id.At(&volleyv1.PlaceUse{Size: true}, Place{Size: 1}),
		"first 1":         id.At(&volleyv1.PlaceUse{First: true}, Place{First: 1}),
		"index 1, size 1": id.At(&volleyv1.PlaceUse{Index: true, Size: true}, Place{Index: 1, Size: 1}),
	} {
		if other, ok := seen[got]; ok {
			t.Errorf("%s is %s", name, other)
		}
		seen[got] = name
	}
	if a, b := id.At(&volleyv1.PlaceUse{Index: true}, Place{Index: 1, Size: 9}), id.At(&volleyv1.PlaceUse{Index: true}, Place{Index: 1, Size: 10}); a != b {
		t.Error("a size that no task reads counts")
	}
}
