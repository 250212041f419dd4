// SPDX-License-Identifier: Apache-2.0

package batchscript

import (
	"strings"
	"testing"
)

func TestHostListBothWays(t *testing.T) {
	t.Parallel()
	for list, names := range map[string]string{
		"":                             "",
		"n1":                           "n1",
		"n[01-03,07],login":            "n01 n02 n03 n07 login",
		"n[9-11],m[2,1,1]":             "n9 n10 n11 m2 m1 m1",
		"r1n[1-2],r2n1,a,a":            "r1n1 r1n2 r2n1 a a",
		"n[099-100,0101],10.0.0.[1-2]": "n099 n100 n0101 10.0.0.1 10.0.0.2",
	} {
		got, err := ExpandHostList(list)
		checkEqual(t, list, nil, err)
		checkEqual(t, list, names, strings.Join(got, " "))
		checkEqual(t, names, list, CompressHostList(strings.Fields(names)))
	}
}

func TestExpandHostList(t *testing.T) {
	t.Parallel()
	got, err := ExpandHostList("r[1-2]n[3,5]-ib\nx y,")
	checkEqual(t, "several brackets", nil, err)
	checkEqual(t, "several brackets", strings.Fields("r1n3-ib r1n5-ib r2n3-ib r2n5-ib x y"), got)
	for list, want := range map[string]string{
		"n[1-2": "do not match", "n1]": "do not match", "n[2-1]": "ascending", "n[]": "ascending",
		"n[0-999999999999]": "more than", "a[0-999]b[0-999]": "more than",
	} {
		_, err := ExpandHostList(list)
		checkError(t, list, want, err)
	}
}
