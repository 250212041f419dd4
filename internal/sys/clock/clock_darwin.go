// SPDX-License-Identifier: Apache-2.0

package clock

import "golang.org/x/sys/unix"

const clockID = unix.CLOCK_MONOTONIC
