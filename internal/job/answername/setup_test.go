// SPDX-License-Identifier: Apache-2.0

//test:norace

package answername

import _ "github.com/volley-batch/volley/internal/testing/envtest"
