// SPDX-License-Identifier: Apache-2.0

//test:norace

package packagediff

import _ "github.com/volley-batch/volley/internal/testing/envtest"
