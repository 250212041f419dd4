// SPDX-License-Identifier: Apache-2.0

package oneline

import (
	"os"
	"path/filepath"
	"slices"

	"github.com/volley-batch/volley/internal/text/lazyregexp"
)

// variedPathRE matches a file in a fixed folder whose name has a placeholder, such as out/{stem}.mp3. Its groups are the
// redirection before it, the folder and the name.
var variedPathRE = lazyregexp.New(`(?:(>>?) *|^|[\s=])(?:\./)?(\w[\w-]*(?:/\w[\w-]*)*)/((?:[\w-]*\{\w+(?::\w+)?\})+[\w.-]*)(?:$|[\s;])`)

// fileNameRE tells the name of a file from that in org/{repo}.
var fileNameRE = lazyregexp.New(`\.\w+$|\{basename\}`)

// listOutputFolders returns the folders of the words that may name a file for each task to write.
func listOutputFolders(words []string) (folders []string) {
	for _, word := range words {
		for _, m := range variedPathRE.FindAllStringSubmatch(word, -1) {
			if isRedirected := m[1] != ""; isRedirected || fileNameRE.MatchString(m[3]) {
				folders = append(folders, m[2])
			}
		}
	}
	return folders
}

// CreateOutputFolders makes the missing folders of files such as out/{stem}.mp3, without which every task would fail. It
// returns them, each before those within it.
func CreateOutputFolders(words []string) (created []string) {
	for _, folder := range listOutputFolders(words) {
		var levels []string
		for dir := folder; dir != "."; dir = filepath.Dir(dir) {
			levels = append(levels, dir)
		}
		for _, dir := range slices.Backward(levels) {
			if err := os.Mkdir(dir, 0o777); err == nil { // else it exists, or the tasks report it
				created = append(created, dir)
			}
		}
	}
	return created
}

// RemoveEmptyFolders undoes CreateOutputFolders for a line that was refused.
func RemoveEmptyFolders(created []string) {
	for _, dir := range slices.Backward(created) {
		_ = os.Remove(dir) // it stays if somebody has put something there
	}
}
