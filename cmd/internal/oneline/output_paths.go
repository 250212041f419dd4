// SPDX-License-Identifier: Apache-2.0

package oneline

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/volley-batch/volley/internal/job/jobfile"
	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/lazyregexp"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// variedPathRE matches a file in a fixed folder whose name has a placeholder, such as out/{stem}.mp3. Its groups are the
// redirection before it, the folder and the name.
var variedPathRE = lazyregexp.New(`(?:(>>?) *|^|[\s=])(?:\./)?(\w[\w-]*(?:/\w[\w-]*)*)/((?:[\w-]*\{\w+(?::\w+)?\})+[\w.-]*)(?:$|[\s;])`)

// fileNameRE tells the name of a file from that in org/{repo}.
var fileNameRE = lazyregexp.New(`\.\w+$|\{basename\}`)

// outputPath is a word of a command that may name a file for each task to write.
type outputPath struct {
	folder, name string
	isAppendedTo bool
}

func listOutputPaths(words []string) (paths []outputPath) {
	for _, word := range words {
		for _, m := range variedPathRE.FindAllStringSubmatch(word, -1) {
			if isRedirected := m[1] != ""; isRedirected || fileNameRE.MatchString(m[3]) {
				paths = append(paths, outputPath{folder: m[2], name: m[3], isAppendedTo: m[1] == ">>"})
			}
		}
	}
	return paths
}

// CreateOutputFolders makes the missing folders of files such as out/{stem}.mp3, without which every task would fail. It
// returns them, each before those within it.
func CreateOutputFolders(words []string) (created []string) {
	for _, path := range listOutputPaths(words) {
		var levels []string
		for dir := path.folder; dir != "."; dir = filepath.Dir(dir) {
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

// WarnOfSharedOutput finds two tasks that would make the same new file in the user's folder, as a/x.jpg and b/x.jpg do with
// out/{basename}. It returns nil if there are none.
func WarnOfSharedOutput(ctx context.Context, l *jobfile.Loaded, words []string) *volleyv1.Finding {
	const mostTasks = 100_000
	if l.Spec.GetWorkdir() == "" { // the delivery from copies names such files
		return nil
	}
	for _, path := range listOutputPaths(words) {
		template, err := sharding.ParseTemplate(path.folder + "/" + path.name)
		if err != nil || path.isAppendedTo {
			continue
		}
		firstTasks := map[string]uint64{}
		for i, point := range listPoints(ctx, l, mostTasks) {
			file, err := template.AppendPoint(nil, point, func(dst []byte, _ string) ([]byte, bool) { return dst, false })
			if err != nil { // it has {index}, which no two tasks share
				break
			}
			index := sharding.IndexAt(sharding.IndexesOf(l.Spec), i)
			first, isTaken := firstTasks[string(file)]
			if _, err := os.Lstat(string(file)); isTaken && err != nil { // one that exists may be an input
				return finding.OutputNameShared.New(string(file), fmt.Sprintf("tasks %d and %d both get %s, so one would overwrite the other's file", first, index, file))
			}
			firstTasks[string(file)] = index
		}
	}
	return nil
}
