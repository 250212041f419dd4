// SPDX-License-Identifier: Apache-2.0

//test:system

package nemesis

import _ "github.com/volley-batch/volley/internal/testing/envtest"
