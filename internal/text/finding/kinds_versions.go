// SPDX-License-Identifier: Apache-2.0

package finding

// Unnamed stands for a warning that an older version has stored as a mere sentence. No job gets one now, so it is not in the table.
var Unnamed = &Kind{Name: "unnamed", Severity: Warning}
