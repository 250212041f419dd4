// SPDX-License-Identifier: Apache-2.0

package delivery

import _ "github.com/volley-batch/volley/internal/testing/envtest"
