// Package stop stops all processes of a service without disks many times, and checks that its data survives.
package stop
