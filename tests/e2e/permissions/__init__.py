"""What users can and cannot do with the shipped roles."""
