<?php

// Drives Symfony Lock and Laravel's cache locks. `Driver` in tests/redis/libraries.py has the protocol.

declare(strict_types=1);

use Illuminate\Cache\RedisStore as LaravelStore;
use Illuminate\Redis\RedisManager;
use Symfony\Component\Lock\Exception\LockConflictedException;
use Symfony\Component\Lock\LockFactory;
use Symfony\Component\Lock\Store\RedisStore as SymfonyStore;

require 'Predis/autoload.php';
require 'Symfony/Component/Lock/autoload.php';
require 'Illuminate/Cache/autoload.php';

/** @return array<string, callable(): bool> */
function symfony(string $client, array $addresses, string $name, int $ttl): array
{
    $urls = array_map(fn ($address) => "tcp://$address", $addresses);
    $redis = match ($client) {
        'phpredis' => new Redis(server($addresses[0])),
        'predis' => new Predis\Client($urls[0]),
        'sentinel' => new Predis\Client($urls, ['replication' => 'sentinel', 'service' => 'mymaster']),
    };
    $lock = (new LockFactory(new SymfonyStore($redis, $ttl)))->createLock($name, $ttl, false);
    return [
        'take' => fn () => $lock->acquire(),
        'share' => fn () => $lock->acquireRead(),
        'wait' => fn () => $lock->acquire(true),
        'extend' => function () use ($lock) {
            try {
                $lock->refresh();
                return true;
            } catch (LockConflictedException) {
                return false;
            }
        },
        'release' => fn () => $lock->release() === null,
    ];
}

/** @return array<string, callable(): bool> */
function laravel(string $client, array $addresses, string $name, int $ttl): array
{
    $manager = new RedisManager(null, $client, ['default' => server($addresses[0]) + ['database' => 0]]);
    $lock = (new LaravelStore($manager))->lock($name, $ttl);
    return [
        'take' => fn () => $lock->get(),
        'wait' => fn () => $lock->block(90),
        'release' => fn () => $lock->release(),
    ];
}

function server(string $address): array
{
    [$host, $port] = explode(':', $address);
    return ['host' => $host, 'port' => (int) $port];
}

[, $variant, $addresses, $name, $ttl] = $argv;
[$framework, $client] = explode('/', $variant);
$steps = $framework($client, explode(',', $addresses), $name, (int) $ttl);
while ($step = fgets(STDIN)) {
    try {
        echo json_encode($steps[trim($step)]()), "\n";
    } catch (Exception $error) {
        echo json_encode((string) $error), "\n";
    }
}
