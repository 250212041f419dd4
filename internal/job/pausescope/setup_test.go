// SPDX-License-Identifier: Apache-2.0

//test:norace

package pausescope

import _ "github.com/volley-batch/volley/internal/testing/envtest"
