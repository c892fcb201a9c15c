"""What the meter knows about workloads.

`attribution` names them for the reports. `slow_start` limits their pending creates, and `running_services`
remembers those that a spent budget doesn't stop.
"""
