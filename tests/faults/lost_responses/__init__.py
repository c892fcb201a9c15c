"""A response never arrives, or a request arrives twice, so the sender has to find out what happened."""
