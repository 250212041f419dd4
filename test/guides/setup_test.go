// SPDX-License-Identifier: Apache-2.0

//test:guides
//test:norace

package guides

import _ "github.com/volley-batch/volley/internal/testing/envtest"
