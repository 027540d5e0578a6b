// Package drivers tests sqlstore and fence on one driver at a time, because a service keeps the driver and the version that it has.
//
// The package imports no driver, and its tests skip without the flag -driver. tools/check-drivers copies it into a module of its
// own for each driver that it lists, and adds the import. That script is the stage drivers of .ci/run.
package drivers
