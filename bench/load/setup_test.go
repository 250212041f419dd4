// SPDX-License-Identifier: Apache-2.0

//test:system

package load

import _ "github.com/volley-batch/volley/internal/testing/envtest"
