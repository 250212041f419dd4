// SPDX-License-Identifier: Apache-2.0

package unixaccount

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestCheckName(t *testing.T) {
	for name, want := range map[string]bool{
		"ann": true, "ann.lee@lab.example": true, "1ann": true,
		"": false, "0": false, "1000": false, "-G": false, "a b": false, "ann\n": false, "root": false, "nobody": false,
	} {
		if err := CheckName(name); (err == nil) != want {
			t.Errorf("%q: %v", name, err)
		}
	}
}

func TestOnlyPeopleAreAccepted(t *testing.T) {
	for _, c := range []struct {
		uid, group uint32
		defs       string
		isSystem   bool
	}{
		{1000, 100, "", false},
		{999, 100, "", true},
		{500, 100, "SYS_UID_MIN 100\nUID_MIN\t 500\n", false},
		{500, 100, "#UID_MIN 500\nUID_MIN x\n", true},
		{0, 100, "UID_MIN 0", true},
		{1000, 0, "", true},
		{65534, 100, "", true},
		{1<<32 - 1, 100, "", true},
		{1_500_000_000, 100, "UID_MAX 60000", false},
	} {
		err := checkIsPerson(Account{UID: c.uid, Groups: []uint32{c.group}}, firstPersonUID(c.defs))
		if errors.Is(err, ErrSystem) != c.isSystem {
			t.Errorf("%+v: %v", c, err)
		}
	}
}

func TestAccountsOfADirectoryServer(t *testing.T) {
	dirs := []string{t.TempDir()}
	for name, script := range map[string]string{
		"getent": `case $2 in ann) echo 'ann:*:70001:500:Ann:/home/ann:/bin/zsh';; odd) echo odd:x::1:::;; down) exit 1;; *) exit 2;; esac`,
		"id":     "echo 500 600 44",
	} {
		if err := os.WriteFile(filepath.Join(dirs[0], name), []byte("#!/bin/sh\n"+script), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	got, err := findAccount(t.Context(), dirs, "ann")
	want := Account{Name: "ann", UID: 70001, GID: 500, Groups: []uint32{44, 500, 600}, Home: "/home/ann", Shell: "/bin/zsh"}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(err, diff)
	}
	for name, isUnknown := range map[string]bool{"bob": true, "down": false, "odd": false} {
		if _, err := findAccount(t.Context(), dirs, name); err == nil || errors.Is(err, ErrUnknown) != isUnknown {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestAccountsOfThisMachine(t *testing.T) {
	for _, dirs := range [][]string{programDirs, nil} {
		if a, err := findAccount(t.Context(), dirs, "root"); err != nil || a.Home == "" {
			t.Errorf("root, with programs in %v: %+v, %v", dirs, a, err)
		}
		if _, err := findAccount(t.Context(), dirs, "no-such-account"); !errors.Is(err, ErrUnknown) {
			t.Errorf("with programs in %v: %v", dirs, err)
		}
	}
}
