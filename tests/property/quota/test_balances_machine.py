"""Any sequence of writes on the pure balances, against sums over the objects that exist."""

from tests.helpers.in_process.balances_machine import BalancesMachine

TestBalances = BalancesMachine.TestCase
