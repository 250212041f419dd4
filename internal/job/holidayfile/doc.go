// SPDX-License-Identifier: Apache-2.0

// Package holidayfile reads the closed days of an iCalendar file, a CSV file or an
// Excel workbook. It runs on the client: a schedule stores the days and not the file.
//
// Encoding, delimiter, header and the spelling of dates are detected. What could
// be read in two ways is an error.
package holidayfile
