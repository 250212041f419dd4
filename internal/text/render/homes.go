// SPDX-License-Identifier: Apache-2.0

package render

import volleyv1 "github.com/volley-batch/volley/proto/volley/v1"

// MissingHomes says how many accounts get no tasks on a node for lack of their homes, or returns "".
func MissingHomes(n *volleyv1.Node) string {
	if n.GetMissingHomes() == 0 {
		return ""
	}
	return "it lacks the home of " + Plural(uint64(n.GetMissingHomes()), "account") + ", whose jobs go to the nodes that have it if those can run them"
}
