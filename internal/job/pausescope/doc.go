// SPDX-License-Identifier: Apache-2.0

// Package pausescope says which requests the pause of one credential holds. The coordinator withholds permits by this
// rule, and workers tell by it what their tasks wait for.
//
// A server names a request's resource only in its response, so a worker that has seen none does not know it. Such a
// request is held if its path begins like that of a refused one.
package pausescope
