// SPDX-License-Identifier: Apache-2.0

package history_test

import _ "github.com/volley-batch/volley/internal/testing/envtest"
