<?php

// Drives Symfony Lock and Laravel's cache locks. tests/redis/libraries/drivers.py has the protocol.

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
function symfony(string $client, array $addresses, string $name, int $ttl, int $timeout): array
{
    $urls = array_map(fn ($address) => "tcp://$address?read_write_timeout=$timeout", $addresses);
    $redis = match ($client) {
        'phpredis' => new Redis(server($addresses[0])),
        'predis' => new Predis\Client($urls[0]),
        'sentinels' => new Predis\Client($urls, [
            'replication' => 'sentinel',
            'service' => 'mymaster',
            'parameters' => ['read_write_timeout' => $timeout],
        ]),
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
function laravel(string $client, array $addresses, string $name, int $ttl, int $timeout): array
{
    $options = ['database' => 0, 'read_timeout' => $timeout, 'read_write_timeout' => $timeout];
    $manager = new RedisManager(null, $client, ['default' => server($addresses[0]) + $options]);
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

[, $variant, $route, $addresses, $name, $ttl, $timeout] = $argv;
[$framework, $client] = explode('/', $variant);
$client = $route === 'sentinels' ? $route : $client;
$steps = $framework($client, explode(',', $addresses), $name, (int) $ttl, (int) $timeout);
while ($step = fgets(STDIN)) {
    try {
        echo json_encode($steps[trim($step)]()), "\n";
    } catch (Exception $error) {
        echo json_encode((string) $error), "\n";
    }
}
