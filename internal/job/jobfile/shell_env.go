// SPDX-License-Identifier: Apache-2.0

package jobfile

func readShellEnv(d *decoder, n *node, path string, _ jobSpec) {
	if n.kind == kindList {
		d.variableNames(n, path)
	} else {
		d.boolean(n, path)
	}
}
