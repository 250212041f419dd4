// SPDX-License-Identifier: Apache-2.0

package definition

import "github.com/volley-batch/volley/sharding"

// Escape returns what to put into a command or variable of a spec without JobSpec.aws, so that tasks get the text
// with its braces. Bind still replaces Ref::name in it.
func Escape(text string) string { return sharding.EscapeTemplate(text) }
