// SPDX-License-Identifier: Apache-2.0

package answerstore

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"iter"
	"path"
	"strings"

	"github.com/volley-batch/volley/internal/data/objstore"
	"github.com/volley-batch/volley/internal/text/lazyregexp"
)

func formatCluster(id string) string { return "answers/" + id + "/" }

func formatUser(name string) string { return fmt.Sprintf("%.16x/", sha256.Sum256([]byte(name))) }

func formatRequest(digest []byte) string { return fmt.Sprintf("%x/%x.", digest[:1], digest[1:]) }

// answerKeyRE matches the end of an answer's key: user, request and position.
var answerKeyRE = lazyregexp.New(`/[0-9a-f]{32}/[0-9a-f]{2}/[0-9a-f]{62}\.\d+$`)

// parseAnswerKey takes a key that answerKeyRE matches.
func parseAnswerKey(key string) (shelfPrefix string, request []byte) {
	folder, file := path.Split(strings.TrimSuffix(key, path.Ext(key)))
	shelfPrefix, start := path.Split(path.Clean(folder))
	request, _ = hex.DecodeString(start + file)
	return shelfPrefix, request
}

// listByRequest yields the answers under a prefix, all those of a request together.
func listByRequest(ctx context.Context, objects objstore.Store, prefix string) iter.Seq2[[]objstore.Object, error] {
	return func(yield func([]objstore.Object, error) bool) {
		var group []objstore.Object
		for o, err := range objects.List(ctx, prefix) {
			if err != nil {
				yield(nil, err)
				return
			}
			if !answerKeyRE.MatchString(o.Key) {
				continue
			}
			if len(group) > 0 && !strings.HasPrefix(group[0].Key, strings.TrimSuffix(o.Key, path.Ext(o.Key))) {
				if !yield(group, nil) {
					return
				}
				group = nil
			}
			group = append(group, o)
		}
		if len(group) > 0 {
			yield(group, nil)
		}
	}
}
