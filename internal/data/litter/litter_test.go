// SPDX-License-Identifier: Apache-2.0

package litter

import "testing"

func TestIsIn(t *testing.T) {
	t.Parallel()
	for _, path := range []string{
		".DS_Store", "data/cats/._1.jpg", "Thumbs.db", "a/desktop.ini", ".directory", "Icon\r", "__MACOSX/data/1.jpg", ".Trash-1000/files/a.csv",
		".train.py.swp", ".train.py.swo", ".swp", "train.py~", "train.py.~2~", "#train.py#", ".#train.py", "~$book.xlsx", ".~lock.book.ods#",
		"src/.ipynb_checkpoints/a-checkpoint.py", ".nfs000000000123abcd00000001", ".nfs.20051025.3b1c", "a.csv:Zone.Identifier", "/data/.idea/workspace.xml",
		"*~", "**/.*.swp", "._*",
	} {
		if !IsIn(path) {
			t.Errorf("%q is no litter", path)
		}
	}
	for _, path := range []string{
		"", ".", "..", "/", "../data", "~/data", ".env", ".gitignore", ".zarray", "_SUCCESS", "__init__.py", "results.db", "db.bak", "model.tmp",
		"soil.swp", ".main.swift", ".swz", "#1.csv", "#", "a~b.csv", "~a.csv", ".nfsrc", ".nfs", "4913", "Icon", "*", "*.db", "DS_Store",
	} {
		if IsIn(path) {
			t.Errorf("%q is litter", path)
		}
	}
}
