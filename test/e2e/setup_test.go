// SPDX-License-Identifier: Apache-2.0

//test:system
//test:norace

package e2e

import _ "github.com/volley-batch/volley/internal/testing/envtest"
