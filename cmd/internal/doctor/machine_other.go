// SPDX-License-Identifier: Apache-2.0

//go:build !linux

package doctor

func checkSystem(r *Report) {
	r.ok("kernel", "", "tasks are not isolated from each other on this system")
}
